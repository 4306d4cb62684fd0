package handbook

import (
	"strings"
	"testing"

	"freshet/deploy/internal/stage"
)

// A single relay that was installed from the archive is replaced as upgrading.md says, and keeps its events
// and its certificate.
func TestHotUpgrade(t *testing.T) {
	stage.Program(t, "iptables")
	if !runInside(t) {
		return
	}
	book := commands(t)
	blocks := 0
	for _, block := range stage.Blocks(t, "operations/upgrading.md") {
		if block.IsCommand() {
			blocks++
		}
	}
	if blocks != 2 || len(book["A single relay"]) != 1 {
		t.Fatalf("upgrading.md has %d blocks of commands; this test runs one, and TestHandbook another", blocks)
	}

	records["events.example.com."] = [][4]byte{{10, 99, 1, 2}}
	s := newSite(t, 1)
	s.on("relay1", "cp "+archivePath(t)+" /run/freshet.tar.gz && cd /run\n"+book["With systemd"][0])
	s.on("relay1", `
		echo FRESHET_PUBLISH_TOKENS=first >/etc/freshet/secrets
		sed -i '/^cluster:/,/^$/d' /etc/freshet/freshet.yaml`)
	s.on("relay1", book["With systemd"][1])
	certificate := s.awaitCertificate("relay1")
	s.on("relay1", "curl -fsk -H 'Authorization: Bearer first' -d before https://127.0.0.1/events/scores")

	s.on("relay1", "cd /run/freshet\n"+book["A single relay"][0])
	stage.Eventually(t, func() bool {
		return s.on("relay1", `test -e "/proc/$(cat /run/freshet.pid)/exe" || echo ended`) == "ended\n"
	}, func() string {
		return "the old process still runs:\n" + s.on("relay1", "journalctl -u freshet")
	})
	if got := s.on("relay1", "curl -fsk 'https://127.0.0.1/events/scores?from=oldest&format=json'"); !strings.Contains(got, `"data":"before"`) {
		t.Errorf("after the upgrade the topic has %s", got)
	}
	s.wantCertificate(certificate, "relay1")
}
