package config

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"freshet/cmd/freshet/internal/words"
)

// A key is one setting in a configuration.
type key struct {
	path  string // "topics.events"
	value reflect.Value
	rest  *[]string // what follows value where the file gives a list for a single text; never nil
}

// keys lists all settings in c, in the order of their fields. To set a value is to set it in c.
func keys(c *Config) []key {
	all := appendKeys(nil, "", reflect.ValueOf(c).Elem())
	secret := slices.IndexFunc(all, func(k key) bool { return k.path == secretKey })
	all[secret].rest = &c.Access.OtherSecrets
	return all
}

func appendKeys(list []key, path string, v reflect.Value) []key {
	for name, field := range fields(v) {
		p := join(path, name)
		if isSection(field.Type()) {
			list = appendKeys(list, p, field)
		} else {
			list = append(list, key{p, field, new([]string)})
		}
	}
	return list
}

// fields yields the fields of the struct v that have a key, with their names.
func fields(v reflect.Value) func(yield func(string, reflect.Value) bool) {
	return func(yield func(string, reflect.Value) bool) {
		for field, value := range v.Fields() {
			if name, ok := field.Tag.Lookup("key"); ok && !yield(name, value) {
				return
			}
		}
	}
}

// isSection reports whether a type has keys of its own.
func isSection(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t != reflect.TypeFor[SelfSigned]()
}

func join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}

// Keys lists all keys but those of a feed.
func Keys() []string {
	var names []string
	for _, k := range keys(&Config{}) {
		names = append(names, k.path)
	}
	return names
}

// Variable is the environment variable that sets key.
func Variable(key string) string {
	return "FRESHET_" + strings.ToUpper(strings.ReplaceAll(key, ".", "_"))
}

// setText sets the value v from its text form, the same in every layer.
func setText(v reflect.Value, text string) error {
	switch target := v.Addr().Interface().(type) {
	case *time.Duration:
		return set(target, ParseDuration, text)
	case *Bytes:
		return set(target, ParseBytes, text)
	case *HTTP3:
		return set(target, parseHTTP3, text)
	case *SelfSigned:
		return set(target, parseSelfSigned, text)
	case *[]string:
		return set(target, parseNames, text)
	case *[]Feed:
		return set(target, parseFeeds, text)
	case *[]KeyPair:
		return set(target, parseKeyPairs, text)
	case *[]View:
		return set(target, parseViews, text)
	case **Rules:
		return set(target, parseRules, text)
	case **bool, **int, **Bytes, **time.Duration:
		return setOptional(v, text)
	case *[]Token:
		return set(target, parseTokens, text)
	case *string:
		*target = text
		return nil
	case *bool:
		return set(target, parseSwitch, text)
	case *int:
		return set(target, parseCount, text)
	case *float64:
		return set(target, parseNumber, text)
	}
	return fmt.Errorf("cannot be set from %q", text)
}

func set[T any](target *T, parse func(string) (T, error), text string) error {
	value, err := parse(strings.TrimSpace(text))
	if err == nil {
		*target = value
	}
	return err
}

// parseTokens reads a list of tokens that may publish everywhere.
func parseTokens(text string) ([]Token, error) {
	list, err := parseList(text)
	var tokens []Token
	for _, token := range list {
		tokens = append(tokens, Token{Token: token})
	}
	return tokens, err
}

func parseSwitch(text string) (bool, error) {
	switch {
	case words.IsOn(text):
		return true, nil
	case words.IsOff(text):
		return false, nil
	}
	return false, fmt.Errorf("%q is neither true nor false", text)
}

func parseCount(text string) (int, error) {
	n, ok := parseDecimal(text)
	if !ok || !n.IsInt() || n.Num().BitLen() >= strconv.IntSize {
		return 0, fmt.Errorf("%q is not a whole number", text)
	}
	return int(n.Num().Int64()), nil
}

func parseNumber(text string) (float64, error) {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not a number", text)
	}
	return n, nil
}

// Changes returns the keys that have other values in b than in a.
func Changes(a, b *Config) (changed []string) {
	was := keys(a)
	for i, k := range keys(b) {
		if !slices.Equal(*was[i].rest, *k.rest) || !reflect.DeepEqual(was[i].value.Interface(), k.value.Interface()) {
			changed = append(changed, k.path)
		}
	}
	return changed
}

// Take copies the values of these keys.
func (c *Config) Take(from *Config, names []string) {
	theirs := keys(from)
	for i, k := range keys(c) {
		if slices.Contains(names, k.path) {
			k.value.Set(theirs[i].value)
			*k.rest = *theirs[i].rest
		}
	}
}

// shared are the keys, and the sections, that should be the same at all relays of a cluster. So should feeds, which relays notice by themselves.
var shared = []string{"topics", "publish", "access", "cors", "limits.event_bytes", "views"}

// alwaysSummed are the shared keys of the first release. Every other shared key counts only if it
// differs from its default, so that relays of different releases agree during an upgrade.
var alwaysSummed = strings.Fields(`
	topics.events topics.bytes topics.age topics.keys topics.ended topics.linger topics.forget
	topics.coalesce limits.event_bytes publish.tokens access.public access.secret access.keys
	access.issuer access.audience access.cookie access.query access.ask cors.origins`)

// SharedSum returns a hash of the settings that should be the same at all relays of a cluster. It is never 0.
func (c *Config) SharedSum() uint64 {
	h := sha256.New()
	changed := Changes(Default(), c)
	for _, k := range keys(c) {
		section, _, _ := strings.Cut(k.path, ".")
		switch {
		case slices.Contains(alwaysSummed, k.path):
			fmt.Fprintf(h, "%s %#v\n", k.path, k.value.Interface())
		case k.path == forgetKeysKey && c.Topics.ForgetKeys == c.Topics.Forget: // as in releases without it
		case slices.Contains(changed, k.path) && (slices.Contains(shared, section) || slices.Contains(shared, k.path)):
			value, _ := json.Marshal(k.value.Interface()) // follows pointers, which %#v prints as addresses
			fmt.Fprintf(h, "%s %s\n", k.path, value)
		}
	}
	for _, k := range keys(c) { // last, as in earlier releases
		for _, text := range *k.rest {
			fmt.Fprintf(h, "%s %q\n", k.path, text)
		}
	}
	return binary.BigEndian.Uint64(h.Sum(nil)) | 1
}

// SharedSums returns a hash for each setting in SharedSum that differs from its default, by its key.
func (c *Config) SharedSums() map[string]uint64 {
	sums := map[string]uint64{}
	changed := Changes(Default(), c)
	for _, k := range keys(c) {
		section, _, _ := strings.Cut(k.path, ".")
		isShared := slices.Contains(shared, section) || slices.Contains(shared, k.path)
		followsForget := k.path == forgetKeysKey && c.Topics.ForgetKeys == c.Topics.Forget
		if isShared && !followsForget && slices.Contains(changed, k.path) {
			value, _ := json.Marshal([]any{k.value.Interface(), *k.rest}) // settings are plain data
			sum := sha256.Sum256(value)
			sums[k.path] = binary.BigEndian.Uint64(sum[:])
		}
	}
	return sums
}
