package feeds

import (
	"net/http"
	"testing"
	"time"
)

// leaveUntilClosed lets the last viewer go, and waits until the topic's connection has closed.
func (l *listener) leaveUntilClosed(p *pulled) {
	l.Leave()
	time.Sleep(time.Minute)
	p.WantClosed(true)
}

func TestTopicReopensAfterReconnects(t *testing.T) {
	play(t, plainTemplate, func(s *stage) {
		l, p := s.openFor("t", "")
		p.Events(1, 1).Cut()
		s.origin.WantRequest("1").Open().Events(2, 2).Cut()
		p = s.origin.WantRequest("2").Open().Events(3, 3)
		l.Want(numbers(1, 3)...)
		l.leaveUntilClosed(p)

		began, asked := time.Now(), s.askState()
		s.origin.WantRequest("3").Open().sendScore(4)
		wantAnswer(t, asked, "4-nil", began, time.Millisecond+replayQuiet)
	})
}

func TestTopicReopensWithARefusedID(t *testing.T) {
	play(t, plainTemplate, func(s *stage) {
		l, p := s.openFor("t", "")
		p.Events(1, 1).Cut()
		p = s.origin.WantRequest("1").Open().Events(2, 2)
		l.Want(numbers(1, 2)...)
		l.leaveUntilClosed(p)

		asked := s.Ask("t", "2")
		s.origin.WantRequest("2").Status(http.StatusGone)
		s.origin.WantRequest("").Open() // the probe
		s.origin.WantRequest("2").Status(http.StatusGone)
		s.origin.WantRequest("").Open().Events(9, 9)
		(<-asked).Want(anyGap, "9 9")
	})
}
