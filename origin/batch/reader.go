package batch

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"freshet/origin/sse"
)

// MaxTopics is the longest list of topics that an item may have.
const MaxTopics = 100_000

// ErrTooManyTopics is the error for an item with more than MaxTopics topics.
var ErrTooManyTopics = fmt.Errorf("topic lists more than %d names", MaxTopics)

// A Reader reads items from JSON lines or a JSON array. It buffers one value at a time; the caller
// bounds the input.
type Reader struct {
	json *jsontext.Decoder
	text []byte // the last unquoted string
	data []byte
}

// NewReader returns a Reader of r, which must yield valid UTF-8; see package charset.
func NewReader(r io.Reader) *Reader {
	// Data is passed on as written, even with duplicate names or escaped lone surrogates.
	json := jsontext.NewDecoder(r, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	return &Reader{json: json, data: []byte{}}
}

// Read sets it to the next item, whose slices are valid until the next call. After the last item it
// returns io.EOF. An error about one field is a *sse.FieldError. Do not call Read after an error.
func (r *Reader) Read(it *Item) error {
	err := r.next(it)
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Errorf("invalid JSON at byte offset %d: %v", syntax.ByteOffset, syntax.Err)
	}
	if cause := errors.Unwrap(err); cause != nil {
		return cause // the source's error, without the decoder's prefix
	}
	return err
}

func (r *Reader) next(it *Item) error {
	for {
		token, err := r.json.ReadToken()
		switch kind := token.Kind(); {
		case err != nil:
			return err
		case kind == '{':
			return r.object(it)
		case kind == ']', kind == '[' && r.json.StackDepth() == 1:
		default:
			return errors.New(`an item must be a JSON object, such as {"topic":"news","data":"hello"}`)
		}
	}
}

var fields = [...]string{"topic", "data", "id", "event", "key", "remove", "end"}

func (r *Reader) object(it *Item) error {
	*it = Item{Topics: it.Topics[:0]}
	var seen [len(fields)]bool
	for r.json.PeekKind() != '}' {
		quoted, err := r.json.ReadValue()
		if err != nil {
			return err
		}
		name := r.unquote(quoted)
		i := slices.Index(fields[:], string(name))
		switch {
		case i < 0:
			return &sse.FieldError{
				Field:  string(bytes.Trim(fmt.Appendf(nil, "%.64q", name), `"`)),
				Reason: "is not a field of an item; it may have topic, data, id, event, key, remove, end",
			}
		case seen[i]:
			return &sse.FieldError{Field: fields[i], Reason: "is given twice"}
		}
		seen[i] = true
		if err := r.field(it, fields[i]); err != nil {
			return err
		}
	}
	_, err := r.json.ReadToken()
	switch {
	case len(it.Topics) == 0:
		return &sse.FieldError{Field: "topic", Reason: "is missing"}
	case it.Event.Data == nil && !it.Event.Remove && !it.End:
		return &sse.FieldError{Field: "data", Reason: `is missing; an empty event has "data":""`}
	}
	return err
}

func (r *Reader) field(it *Item, name string) error {
	if name == "topic" {
		return r.topics(it)
	}
	value, err := r.json.ReadValue()
	if err != nil {
		return err
	}
	switch e := &it.Event; name {
	case "data":
		r.data = append(r.data[:0], r.unquote(value)...)
		e.Data = r.data
	case "id":
		e.ID, err = r.scalar(name, value)
	case "event":
		e.Type, err = r.scalar(name, value)
	case "key":
		e.Key, err = r.scalar(name, value)
	case "remove":
		e.Remove, err = boolean(name, value)
	case "end":
		it.End, err = boolean(name, value)
	}
	return err
}

func (r *Reader) topics(it *Item) error {
	for list := false; ; {
		token, err := r.json.ReadToken()
		switch kind := token.Kind(); {
		case err != nil, kind == ']':
			return err
		case kind == '[' && !list:
			list = true
		case kind != '"':
			return &sse.FieldError{Field: "topic", Reason: "must be a string or a list of strings"}
		case len(it.Topics) == MaxTopics:
			return ErrTooManyTopics
		default:
			if it.Topics = append(it.Topics, token.String()); !list {
				return nil
			}
		}
	}
}

// unquote returns the content of a string, and the text of any other value.
func (r *Reader) unquote(value jsontext.Value) []byte {
	switch {
	case value.Kind() != '"':
		return value
	case bytes.IndexByte(value, '\\') < 0:
		return value[1 : len(value)-1]
	}
	// The only error left is a lone surrogate. It becomes U+FFFD, as in JavaScript's TextEncoder.
	r.text, _ = jsontext.AppendUnquote(r.text[:0], value)
	return r.text
}

func (r *Reader) scalar(name string, value jsontext.Value) (string, error) {
	switch value.Kind() {
	case 'n':
		return "", nil
	case '"', '0':
		return string(r.unquote(value)), nil
	}
	return "", &sse.FieldError{Field: name, Reason: "must be a string or a number"}
}

func boolean(name string, value jsontext.Value) (bool, error) {
	switch kind := value.Kind(); kind {
	case 't', 'f', 'n':
		return kind == 't', nil
	}
	return false, &sse.FieldError{Field: name, Reason: "must be true or false"}
}
