package feeds

import (
	"errors"
	"testing"
)

func TestReloadDoesNotInviteARefusedFeedBack(t *testing.T) {
	playFeed(t, func(t *testing.T, n *puppetNode, _ *puppetOrigin) {
		s := &n.feed.standing
		s.place = func(string) {}
		s.setOwner(true)
		s.decide(move{to: "other", cause: errors.New("403"), isRefusal: true})
		s.setOwner(false)
		if !s.review(false).isBlamed {
			t.Fatal("the refusal has raised no alert")
		}

		n.feed.use(n.feed.source)
		if s.review(false).isBlamed {
			t.Error("the alert has outlasted the reload")
		}
		if !s.wasRefused() {
			t.Error("the relay asks for the feed again, although it may still be refused")
		}
	})
}
