package config

import (
	"slices"
	"strings"
	"testing"
)

func TestSecrets(t *testing.T) {
	load := func(secret string, environ ...string) (*Config, error) {
		return loadFile(t, "access:\n  secret: "+secret, environ...)
	}
	for _, c := range []struct{ secret, variable, want, problem string }{
		{secret: "a,b", want: "a,b"},
		{secret: `"[a, b]"`, want: "[a, b]"},
		{secret: `[new, "old,er"]`, want: "new old,er"},
		{secret: `[new, "${OLD:-}"]`, want: "new"},
		{secret: "[new, old]", variable: "FRESHET_ACCESS_SECRET=x,y", want: "x,y"},
		{secret: `[new, "${OLD}"]`, variable: "OLD=", problem: "access.secret[1]: the environment variable OLD is empty"},
		{secret: "[new, old]", variable: "FRESHET_ACCESS_SECRET=", problem: "the variable is empty"},
		{secret: `[null, new, ~, "null"]`, want: "new null"},
		{secret: "[null]", problem: "the list has no secret"},
		{secret: "[]", problem: "the list has no secret"},
		{secret: `[a, "b\nc"]`, problem: "control character"},
		{secret: "[1, 2, 3, 4, 5, 6, 7, 8, 9]", problem: "has 9 secrets, the limit is 8"},
	} {
		got, err := load(c.secret, c.variable)
		if c.problem != "" {
			if err == nil || !strings.Contains(err.Error(), c.problem) {
				t.Errorf("%s: %v, want %q", c.secret, err, c.problem)
			}
			continue
		}
		all := append([]string{got.Access.Secret}, got.Access.OtherSecrets...)
		if err != nil || strings.Join(all, " ") != c.want {
			t.Errorf("%s: %q, %v, want %s", c.secret, all, err, c.want)
		}
	}

	one, _ := load("old")
	listOfOne, _ := load("[old]")
	two, _ := load("[old, new]")
	if len(Changes(one, listOfOne)) > 0 || one.SharedSum() != listOfOne.SharedSum() {
		t.Error("a list of one secret differs from that secret")
	}
	changed := Changes(one, two)
	if !slices.Equal(changed, []string{"access.secret"}) || one.SharedSum() == two.SharedSum() {
		t.Errorf("an added secret changes %v, and the sum from %x to %x", changed, one.SharedSum(), two.SharedSum())
	}
	one.Take(two, changed)
	if !slices.Equal(one.Access.OtherSecrets, []string{"new"}) {
		t.Errorf("a reload takes %q", one.Access.OtherSecrets)
	}
}

// A script whose token is missing sends "Bearer null".
func TestNullIsNoPublishToken(t *testing.T) {
	for _, null := range []string{"null", "~", "NULL"} {
		_, err := loadFile(t, "publish: {tokens: [right, "+null+"]}")
		if err == nil || !strings.Contains(err.Error(), "publish.tokens[1]: a token is") {
			t.Errorf("%s: %v, want an error about that token", null, err)
		}
	}
}

func TestMisplacedSecretIsNotPrinted(t *testing.T) {
	for _, file := range []string{
		`feeds: [{url: "http://127.0.0.1:1", topic: a, headers: "Authorization: Bearer HIDDEN"}]`,
		"access:\n  secret:HIDDEN",
		"access: {secret:HIDDEN}",
		"access: HIDDEN",
		"publish: {tokens: [{HIDDEN, topics: [a]}]}",
	} {
		_, err := loadFile(t, file)
		if err == nil || strings.Contains(err.Error(), "HIDDEN") {
			t.Errorf("%s: %v, want an error without the secret", file, err)
		}
	}
}
