package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"freshet/cluster/agree"
)

// membersWithRoles has a member for each letter: h for a hub, e for an edge, a for any role.
func membersWithRoles(letters string) (members []Member) {
	roles := map[rune]agree.Role{'h': agree.Hub, 'e': agree.Edge, 'a': agree.Any}
	for _, letter := range letters {
		members = append(members, Member{Member: agree.Member{Role: roles[letter]}})
	}
	return members
}

func TestCostOfFewHubs(t *testing.T) {
	for roles, want := range map[string]string{
		"he": "with one hub", "haae": "with one hub", "hhee": "with two hubs", "aae": "with two hubs",
		"hhhe": "", "aaae": "", "hh": "", "a": "", "ee": "",
	} {
		if got, _, _ := strings.Cut(costOfFewHubs(membersWithRoles(roles)), " in view"); got != want {
			t.Errorf("%s: %q, want %q", roles, got, want)
		}
	}
}

func TestFewHubsAreLoggedOnce(t *testing.T) {
	for views, want := range map[string]int{"hh hhe hhe he": 1, "hhh hhhe hhe": 0} {
		var text bytes.Buffer
		var w roleWarnings
		for roles := range strings.FieldsSeq(views) {
			w.checkHubs(slog.New(slog.NewTextHandler(&text, nil)), membersWithRoles(roles))
		}
		if got := strings.Count(text.String(), "three hubs"); got != want {
			t.Errorf("views %s: %d warnings, want %d", views, got, want)
		}
	}
}
