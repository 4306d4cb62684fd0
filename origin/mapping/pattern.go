package mapping

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"freshet/origin/sse"
)

// A pattern is a text with placeholders.
type pattern []part

// A part is a literal or a placeholder.
type part struct {
	literal   string
	path      path
	inMessage bool
	member    bool // {*}
}

func parsePattern(text string) (p pattern, err error) {
	for rest := text; rest != ""; {
		literal, after, opened := strings.Cut(rest, "{")
		inner, after, closed := strings.Cut(after, "}")
		if opened != closed || strings.Contains(literal, "}") || strings.Contains(inner, "{") {
			return nil, fmt.Errorf("%q has unbalanced braces: write {path} or {$.path}", text)
		}
		if literal != "" {
			p = append(p, part{literal: literal})
		}
		if strings.TrimSpace(inner) == anyMember {
			p = append(p, part{path: path{text: anyMember}, member: true})
		} else if opened {
			var field part
			inner, field.inMessage = strings.CutPrefix(strings.TrimSpace(inner), "$.")
			if field.path, err = parsePath(inner); err != nil {
				return nil, err
			}
			p = append(p, field)
		}
		rest = after
	}
	return p, nil
}

// isOneField reports whether the pattern is one placeholder with a path, and nothing else.
func (p pattern) isOneField() bool { return len(p) == 1 && p[0].literal == "" && !p[0].member }

// example returns the text with a letter for each placeholder.
func (p pattern) example() (text string) {
	for i := range p {
		text += cmp.Or(p[i].literal, "x")
	}
	return text
}

// A scope has the values that placeholders refer to. If the message is an array, "$" is the element
// that contains the item, unless the path begins with an index at which the message has a value.
type scope struct {
	message, root, item gjson.Result
	member              string   // the name that the last "*" of each has matched
	indexes             []string // the Mapping's

	// Values of "$", which would cost a scan of the message per item.
	ofMessage, ofRoot map[*part]string
}

func (s *scope) enter(root gjson.Result) {
	s.root = root
	clear(s.ofRoot)
}

func cached(cache *map[*part]string, p *part, within gjson.Result) string {
	value, ok := (*cache)[p]
	if !ok {
		if value = scalar(p.path.in(within)); *cache == nil {
			*cache = map[*part]string{}
		}
		(*cache)[p] = value
	}
	return value
}

func (s *scope) lookUp(p *part) (string, error) {
	subject, within := "item", s.item
	var value string
	switch {
	case p.member:
		value = s.member
	case p.inMessage:
		if subject, within = "message", s.root; p.path.indexed {
			value = cached(&s.ofMessage, p, s.message)
		}
		if value == "" && s.root.IsObject() {
			value = cached(&s.ofRoot, p, s.root)
		}
	default:
		value = scalar(p.path.in(within))
	}
	switch {
	case value == "":
		return "", &missingError{subject, p.path.text, within}
	case len(value) > MaxValue:
		return "", fmt.Errorf("the value at %q has %d bytes, the limit is %d", p.path.text, len(value), MaxValue)
	}
	return value, nil
}

// expand fills in the placeholders. The result shares no memory with the message.
func (p pattern) expand(s *scope, escape func(string) string) (string, error) {
	text := make([]byte, 0, 128)
	for i := range p {
		if p[i].literal != "" {
			text = append(text, p[i].literal...)
			continue
		}
		value, err := s.lookUp(&p[i])
		if err != nil {
			return "", err
		}
		if escape != nil {
			value = escape(value)
		} else {
			value = strings.ToValidUTF8(value, "\ufffd")
		}
		text = append(text, value...)
	}
	return string(text), nil
}

// matches reports whether the pattern gives text for the item. The message is not known any more, so
// everything from the first "$" or "*" to the last one matches any text.
func (p pattern) matches(text string, item gjson.Result, escape func(string) string) bool {
	first, last := len(p), len(p)
	for i := range p {
		if p[i].inMessage || p[i].member {
			first, last = min(first, i), i+1
		}
	}
	prefix, err := p[:first].expand(&scope{item: item}, escape)
	if err != nil || first == len(p) {
		return err == nil && text == prefix
	}
	suffix, err := p[last:].expand(&scope{item: item}, escape)
	return err == nil && strings.HasPrefix(text, prefix) && strings.HasSuffix(text[len(prefix):], suffix)
}

// Escape makes a provider's value fit for a topic. A tilde, the bytes that a topic cannot have, and
// the dots of a "." or ".." segment become ~XX. Slashes stay. Different values stay different.
func Escape(value string) string {
	if !strings.Contains(value, "~") && sse.ValidTopic(value) {
		return value
	}
	var text []byte
	for segment := range strings.SplitSeq(value, "/") {
		for rest := segment; rest != ""; {
			r, size := utf8.DecodeRuneInString(rest)
			char := rest[:size]
			rest = rest[size:]
			if char != "~" && segment != "." && segment != ".." && sse.TopicRune(r) {
				text = append(text, char...)
				continue
			}
			for _, b := range []byte(char) {
				text = fmt.Appendf(text, "~%02X", b)
			}
		}
		text = append(text, '/')
	}
	return string(text[:len(text)-1])
}
