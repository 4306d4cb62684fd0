package transform

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/itchyny/gojq"

	"freshet/origin"
	"freshet/origin/mapping"
	"freshet/origin/sse"
)

var (
	errEmptyKey   = errors.New("the item's key is null or empty")
	errEmptyTopic = errors.New("the item's topic is null, empty, or has an empty segment")
)

type unknownField string

func (name unknownField) Error() string {
	return fmt.Sprintf("%.40q is not a field of an item, which may have topic, key, event, data, remove, end, merge", string(name))
}

// item appends the outputs for {topic, key, event, data, remove, end, merge}.
func (r *Runner) item(fields map[string]any) (err error) {
	e := sse.Event{Type: r.eventType}
	var merge, always, end, keyed, named, hasData bool
	var data any
	topics := []any{nil}
	for name, value := range fields {
		switch name {
		case "topic":
			named = true
			if list, ok := value.([]any); ok && len(list) > 0 {
				topics = list
			} else {
				topics[0] = value
			}
		case "key":
			e.Key, err = scalar(name, value)
			keyed = true
		case "event":
			if value != nil {
				e.Type, err = scalar(name, value)
			}
		case "data":
			data, hasData = value, true
		case "remove":
			e.Remove, err = boolean(name, value)
		case "merge":
			merge, always, err = mergeMode(value)
		case "end":
			end, err = boolean(name, value)
		default:
			err = unknownField(name)
		}
		if err != nil {
			return err
		}
	}
	switch {
	case keyed && e.Key == "":
		r.outputs = append(r.outputs, origin.Output{Kind: origin.OutputIgnored, Err: errEmptyKey})
		return nil
	case !named && r.Topic == "":
		return errors.New("topic is missing, and the configuration has only a prefix")
	case !hasData && !e.Remove && (keyed || !end):
		return errors.New(`data is missing; an empty event has data: ""`)
	case merge && !keyed:
		return errors.New("merge needs a key")
	case hasData && (data != nil || !e.Remove):
		if e.Data, err = r.encode(data); err != nil {
			return err
		}
	}
	if err := e.Validate(); err != nil {
		return err
	}
	_, object := data.(map[string]any)
	for i, topic := range topics {
		if !named {
			e.Topic = r.Topic
		} else if e.Topic, err = r.topic(topic); err == errEmptyTopic {
			r.outputs = append(r.outputs, origin.Output{Kind: origin.OutputIgnored, Err: err})
			continue
		} else if err != nil {
			return err
		}
		if err := r.spend(min(i, 1), len(e.Data)+len(e.Key)+len(e.Type)); err != nil {
			return err
		}
		if hasData || e.Remove {
			item := origin.Output{Kind: origin.OutputItem, Event: e, Merge: merge && !e.Remove, Always: always, Object: object}
			r.outputs = append(r.outputs, item)
		}
		if end {
			r.outputs = append(r.outputs, origin.Output{Kind: origin.OutputItem, Event: sse.Event{Topic: e.Topic, Type: sse.TypeEnd}})
		}
	}
	return nil
}

// topic escapes and checks the name that an output gives.
func (r *Runner) topic(value any) (string, error) {
	name, ok := value.(string)
	rest, below := strings.CutPrefix(name, r.Prefix)
	switch {
	case !ok && value != nil:
		return "", errors.New("topic must be a string, or in an item a list of strings")
	case name == "":
		return "", errEmptyTopic
	case name == r.Topic:
		return name, nil
	case r.Prefix == "":
		return "", fmt.Errorf("topic must be %q, since the configuration gives no prefix for others", r.Topic)
	case !below:
		return "", fmt.Errorf("topic must begin with the prefix %q", r.Prefix)
	case strings.HasSuffix(name, "/"), strings.Contains(name, "//"):
		return "", errEmptyTopic
	}
	return sse.ParsePublishedTopic(r.Prefix + mapping.Escape(rest))
}

// encode returns an event's data: a string's content, and any other value as JSON. It is never nil.
func (r *Runner) encode(data any) ([]byte, error) {
	if text, ok := data.(string); ok {
		return append([]byte{}, text...), nil
	}
	if r.buffer = appendJSON(r.buffer[:0], data, r.room, 0); r.buffer == nil {
		return nil, errTooLarge
	}
	return bytes.Clone(r.buffer), nil
}

// scalar returns the text of a string or number, and "" for null. It shares no memory with the message.
func scalar(name string, value any) (string, error) {
	if text, ok := value.(string); ok || value == nil {
		return strings.Clone(text), nil
	}
	if gojq.TypeOf(value) != "number" {
		return "", fmt.Errorf("%s must be a string or a number", name)
	}
	return show(value), nil
}

func boolean(name string, value any) (bool, error) {
	b, ok := value.(bool)
	if !ok && value != nil {
		return false, fmt.Errorf("%s must be true or false", name)
	}
	return b, nil
}

// mergeMode reads the field merge.
func mergeMode(value any) (merge, always bool, err error) {
	switch value {
	case nil, false:
		return false, false, nil
	case true:
		return true, false, nil
	case "always":
		return true, true, nil
	}
	return false, false, errors.New(`merge must be true, false or "always"`)
}
