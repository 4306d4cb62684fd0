package access

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A KeyGrant allows reading some keys of some topics.
type KeyGrant struct {
	Topics []string // patterns
	Keys   *ringbuf.KeySet
}

// keyGrantBytes is what a KeyGrant takes besides its text.
const keyGrantBytes = 128

// KeyGrants returns the valid grants, and what is wrong with the first of the others.
func (r Rights) KeyGrants() (valid []KeyGrant, mistake error) {
	var list []json.RawMessage
	if len(r.Grants) > 0 && json.Unmarshal(r.Grants, &list) != nil {
		return nil, errors.New("grants is not an array")
	}
	for i, text := range list {
		if g, err := parseKeyGrant(text); err != nil {
			mistake = cmp.Or(mistake, fmt.Errorf("grants[%d] grants nothing: %w", i, err))
		} else {
			valid = append(valid, g)
		}
	}
	return valid, mistake
}

func parseKeyGrant(text []byte) (KeyGrant, error) {
	var g struct{ Topics, Keys []string }
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields() // one may be a restriction that this relay would not enforce
	if decoder.Decode(&g) != nil || g.Topics == nil || g.Keys == nil {
		return KeyGrant{}, errors.New(`it needs the arrays of strings "topics" and "keys", and no other member`)
	}
	for _, pattern := range g.Topics {
		if err := sse.CheckPattern(pattern); err != nil {
			return KeyGrant{}, fmt.Errorf("topics: %w", err)
		}
	}
	keys, err := ringbuf.ParseKeyArray(g.Keys)
	if err != nil {
		return KeyGrant{}, fmt.Errorf("keys: %w", err)
	}
	return KeyGrant{g.Topics, keys}, nil
}

// judgeReader decides whether the holder of a valid token may read a topic.
func (rs *rules) judgeReader(g *Grant, topic string) Verdict {
	v := Verdict{Answer: Allowed, Grant: g}
	if g.login.read.match(topic) {
		return v
	}
	for _, granted := range g.login.grants {
		if patterns(granted.Topics).match(topic) {
			v.Keys = append(v.Keys, granted.Keys)
		}
	}
	switch claim := rs.config.claimName(); {
	case v.Keys != nil:
		return v
	case g.login.mistake != nil:
		return *no(Forbidden, wrongTopic, fmt.Sprintf("the token may not read this topic; its claim %s.%v", claim, g.login.mistake)).about(g)
	default:
		return *no(Forbidden, wrongTopic, "the token may not read this topic; its claim "+claim+".read says what it may").about(g)
	}
}

// listSpace matches an escape, or a comma with the white space that HTTP allows around it (RFC 9110,
// section 5.6.1).
var listSpace = regexp.MustCompile(`(\\.)|[ \t]*(,)[ \t]*`)

// askedKeys returns the keys to which the application limits a client; nil = it sets no limit.
func askedKeys(h http.Header) (*ringbuf.KeySet, error) {
	lists := slices.Clone(h["Freshet-Keys"])
	if lists == nil {
		return nil, nil
	}
	for i, list := range lists {
		lists[i] = listSpace.ReplaceAllString(list, "$1$2")
	}
	return ringbuf.ParseKeys(lists)
}
