package smallflate

import "bytes"

// shortestCopy is the shortest match that the format has.
const shortestCopy = 3

// AppendMasked is Reset and Append for a dictionary and a text in which zero bytes mask what both have in
// common. The nth masked byte of the text is decoded as a copy of the nth masked byte of the dictionary. So
// the blocks are right for any decoder, whatever it has in those places.
//
// It returns false if the masks do not pair up in runs of at least three bytes.
func (e *Encoder) AppendMasked(dst, dictionary, text []byte) (blocks []byte, ok bool) {
	e.Reset(dictionary)
	e.beginBlock(text)
	storable := text
	source := 0 // in the dictionary: the masked bytes before it are used
	for {
		visible := unmaskedLength(text)
		e.addText(text[:visible]) // it has no zeros, so no match includes a masked byte
		text = text[visible:]
		if len(text) == 0 {
			return e.block.appendTo(dst, storable), true
		}
		source += unmaskedLength(dictionary[source:])
		length := min(maskedLength(text), maskedLength(dictionary[source:]))
		if length < shortestCopy {
			return dst, false
		}
		if length > maxMatch {
			length = min(maxMatch, length-shortestCopy)
		}
		e.block.addMatch(match{length, e.size - source})
		e.size += copy(e.buffer[e.size:], text[:length])
		source += length
		text, storable = text[length:], nil
	}
}

func maskedLength(text []byte) int { return len(text) - len(bytes.TrimLeft(text, "\x00")) }

func unmaskedLength(text []byte) int {
	visible, _, _ := bytes.Cut(text, []byte{0})
	return len(visible)
}
