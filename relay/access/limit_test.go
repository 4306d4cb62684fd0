package access

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

// Whatever the text, it never yields a grant or a header without a limit.
func FuzzLimits(f *testing.F) {
	for _, seed := range []string{`[{"topics": ["a/*"], "keys": ["b*"]}]`, `[null, {"keys": null}]`, `a, b\,\`, ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		grants, _ := Rights{Grants: json.RawMessage(text)}.KeyGrants()
		for _, g := range grants {
			if g.Keys == nil {
				t.Errorf("%+v has no limit", g)
			}
		}
		if keys, err := askedKeys(http.Header{"Freshet-Keys": {text}}); keys == nil && err == nil {
			t.Error("the header sets no limit")
		}
	})
}

// A grant with a malformed key allows nothing, and the refusal names it.
func TestMalformedKeyGrant(t *testing.T) {
	a := mustNew(t, Config{Secret: testSecret})
	rights := json.RawMessage(`{"grants": [{"topics": ["t"], "keys": ["a\\"]}]}`)
	token := sign(t, jwt.SigningMethodHS256, []byte(testSecret), jwt.MapClaims{"freshet": rights})
	v := a.now(t, a.request(Read, "t", "", "Authorization: Bearer "+token))
	if v.Answer != Forbidden || !strings.Contains(v.Detail, "grants[0]") {
		t.Errorf("%v (%s), want a refusal that names grants[0]", v, v.Detail)
	}
}
