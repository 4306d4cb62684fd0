package monitoring

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"freshet/deploy/internal/stage"
)

// Each alert leads to a section that says what it means and what to do.
func TestRunbookHasEachAlert(t *testing.T) {
	sections := map[string]string{}
	for section := range strings.SplitSeq(readRunbook(t), "\n## ") {
		title, text, _ := strings.Cut(section, "\n")
		sections[title] = text
	}
	alerts, err := os.ReadFile("alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range alertNames(t) {
		for _, part := range []string{"Meaning", "Impact", "Diagnosis", "Mitigation"} {
			if !strings.Contains(sections[name], "**"+part+".**") {
				t.Errorf("the runbook does not say the %s of %s", strings.ToLower(part), name)
			}
		}
		if link := "runbook: runbook.md#" + strings.ToLower(name); !strings.Contains(string(alerts), link+"\n") {
			t.Errorf("%s has no %q", name, link)
		}
	}
}

// The commands that ask a relay work, and have something to tell.
func TestRunbookCommands(t *testing.T) {
	s := newScene(t)
	const token = "the-admin-token-of-this-test"
	relay := s.member("a", "", "-set", "listen.admin_token="+token)
	s.publish(relay, "scores/match-42")
	commands := 0
	for _, line := range regexp.MustCompile(`(?m)^(freshet|curl) .*`).FindAllString(readRunbook(t), -1) {
		commands++
		shell := exec.Command("sh", "-c", line)
		shell.Env = append(os.Environ(), "FRESHET_ADMIN="+relay.URL("admin"), "FRESHET_ADMIN_TOKEN="+token)
		if out, err := shell.CombinedOutput(); err != nil || len(out) == 0 {
			t.Errorf("%s\n%v\n%s", line, err, out)
		}
	}
	if commands < 10 {
		t.Errorf("the runbook has %d commands", commands)
	}
}

func readRunbook(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../../docs/operations/runbook.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The alerts fire when they should, by the minute.
func TestAlertsByTheMinute(t *testing.T) {
	out, err := exec.Command(stage.Program(t, "promtool"), "test", "rules", "alerts.promtool.yaml").CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
