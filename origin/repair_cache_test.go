package origin

import "testing"

func TestSameJSON(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{`{"a":1,"b":[null,"é/"]}`, `{ "b": [null, "\u00e9\/"], "a": 1 }`}: true,
		{`[1,0.1,100]`, `[1.0,0.10,1e2]`}:                                  true,
		{`9007199254740992`, `9007199254740993`}:                           false,
		{`"a b"`, `"ab"`}:                                                  false,
		{`[1,2]`, `[2,1]`}:                                                 false,
		{`{"a":null}`, `{}`}:                                               false,
		{`"1"`, `1`}:                                                       false,
		{`null`, `{}`}:                                                     false,
		{`1:0`, `1:1`}:                                                     false,
		{``, `null`}:                                                       false,
	} {
		a, b := []byte(pair[0]), []byte(pair[1])
		if sameJSON(a, b) != want || sameJSON(b, a) != want {
			t.Errorf("%s and %s: want %t", a, b, want)
		}
	}
}
