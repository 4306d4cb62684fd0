package mergepatch

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
	"unicode/utf8"
)

var examples = []struct{ base, patch, want string }{
	// RFC 7396, appendix A.
	{`{"a":"b"}`, `{"a":"c"}`, `{"a":"c"}`},
	{`{"a":"b"}`, `{"b":"c"}`, `{"a":"b","b":"c"}`},
	{`{"a":"b"}`, `{"a":null}`, `{}`},
	{`{"a":"b","b":"c"}`, `{"a":null}`, `{"b":"c"}`},
	{`{"a":["b"]}`, `{"a":"c"}`, `{"a":"c"}`},
	{`{"a":"c"}`, `{"a":["b"]}`, `{"a":["b"]}`},
	{`{"a":{"b":"c"}}`, `{"a":{"b":"d","c":null}}`, `{"a":{"b":"d"}}`},
	{`{"a":[{"b":"c"}]}`, `{"a":[1]}`, `{"a":[1]}`},
	{`["a","b"]`, `["c","d"]`, `["c","d"]`},
	{`{"a":"b"}`, `["c"]`, `["c"]`},
	{`{"a":"foo"}`, `null`, `null`},
	{`{"a":"foo"}`, `"bar"`, `"bar"`},
	{`{"e":null}`, `{"a":1}`, `{"e":null,"a":1}`},
	{`[1,2]`, `{"a":"b","c":null}`, `{"a":"b"}`},
	{`{}`, `{"a":{"bb":{"ccc":null}}}`, `{"a":{"bb":{}}}`},

	// Order and text.
	{`{"z":12.50,"a":1e3,"m":"\u00e9"}`, `{"y":1.0,"a":2.00,"b":[null,{"c":null}]}`,
		`{"z":12.50,"a":2.00,"m":"\u00e9","y":1.0,"b":[null,{"c":null}]}`},
	{"{\n \"a\" : 1 ,\n \"b\": {\"c\": \"},\\\"\"}\n}", `{"a":1,"b":{}}`, "{\n \"a\" : 1 ,\n \"b\": {\"c\": \"},\\\"\"}\n}"},
	{`{"\u0061":1,"":2}`, `{"a":2,"":null}`, `{"\u0061":2}`},
	{`{"a":0}`, `{"a":null,"b":1,"a":2,"b":3}`, `{"a":2,"b":3}`},
	{`{"e":0,"x":0}`, `{"a":1,"b":1,"c":1,"d":1,"e":1,"f":1,"g":1,"h":1,"a":null}`, `{"e":1,"x":0,"b":1,"c":1,"d":1,"f":1,"g":1,"h":1}`},

	// Text that is not JSON.
	{`{"a":`, `{"b":1}`, `{"b":1}`},
	{`{"a":1}`, `{"b":`, `{"b":`},
	{``, `{"b":1}`, `{"b":1}`},
}

func TestApply(t *testing.T) {
	for _, c := range examples {
		if got := Apply([]byte(c.base), []byte(c.patch)); string(got) != c.want {
			t.Errorf("%s + %s = %s, want %s", c.base, c.patch, got, c.want)
		}
	}
}

// model is the algorithm of RFC 7396, section 2.
func model(target, patch any) any {
	changes, ok := patch.(map[string]any)
	if !ok {
		return patch
	}
	object, ok := target.(map[string]any)
	if !ok {
		object = map[string]any{}
	}
	for name, value := range changes {
		if value == nil {
			delete(object, name)
		} else {
			object[name] = model(object[name], value)
		}
	}
	return object
}

func decode(text []byte) (v any) {
	if json.Valid(text) {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		d.Decode(&v)
	}
	return v
}

func FuzzApply(f *testing.F) {
	for _, c := range examples {
		f.Add([]byte(c.base), []byte(c.patch))
	}
	f.Fuzz(func(t *testing.T, base, patch []byte) {
		got := Apply(base, patch)
		if !IsObject(patch) || !utf8.Valid(base) || !utf8.Valid(patch) {
			return
		}
		if want := model(decode(base), decode(patch)); !IsObject(got) || !reflect.DeepEqual(decode(got), want) {
			t.Fatalf("%s + %s = %s, want %v", base, patch, got, want)
		}
		if again := Apply(got, patch); !bytes.Equal(again, got) {
			t.Fatalf("a repeat of %s changes %s to %s", patch, got, again)
		}
	})
}
