package handbook

import (
	"strings"
	"testing"

	"freshet/deploy/internal/stage"
)

// The relays of three-relays.md offer HTTP/3 to a browser that loses packets, as http3.md says.
func TestBrowserThatLosesPacketsMovesToHTTP3(t *testing.T) {
	for _, program := range []string{"chromium", "curl", "iptables"} {
		stage.Program(t, program)
	}
	if !runInside(t) {
		return
	}
	s := newSite(t, 3)
	s.installRelays()
	page := readPage(t, "three-relays.md")
	s.operator.follow(page.take("Start", 2)...)
	s.awaitCertificate(s.names...)
	s.operator.follow(page.take("Check HTTP/2, HTTP/3 and the token", 2)...)
	s.addFeed(page)
	html := page.take("A page", 1)[0]
	s.operator.follow(html)
	tab := s.open(html.File, allowHTTP3...)
	s.wantNoOffers()

	const everyFourthPacket = "INPUT -p tcp --sport 443 -m statistic --mode nth --every 4 --packet 0 -j DROP"
	s.here("iptables -A " + everyFourthPacket)
	var metrics string
	stage.Eventually(t, func() bool {
		s.awaitText(tab, s.score())
		metrics = s.on("relay1", "curl -s 127.0.0.1:8081/metrics | grep ^freshet_relay_http3")
		return !strings.Contains(metrics, "freshet_relay_http3_invitations_total 0\n")
	}, func() string { return "the browser gets no offer" })
	s.here("iptables -D " + everyFourthPacket)

	s.awaitText(tab, s.score())
	if !strings.Contains(metrics, "freshet_relay_http3_subscribers 0\n") {
		t.Errorf("the stream was on HTTP/3 before a reload:\n%s", metrics)
	}
	s.reloadUntilHTTP3(tab)
}
