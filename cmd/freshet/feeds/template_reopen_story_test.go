package feeds

import (
	"context"
	"encoding/json"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"freshet/ringbuf"
)

// leaveUntilClosed lets the last viewer go, and waits until the topic's connection has closed.
func (l *listener) leaveUntilClosed(p *pulled) {
	synctest.Wait() // a topic that is still empty would be closed at once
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

func TestTopicThatHasEndedMeanwhileStaysReadable(t *testing.T) {
	play(t, plainTemplate, func(s *stage) {
		l, p := s.openFor("t", "")
		l.leaveUntilClosed(p.sendScore(1).sendScore(2))

		asked := s.Ask("t", "1")
		s.origin.WantRequest("2").Status(http.StatusNoContent)
		(<-asked).Want("2 2-nil", "end")
		wantAnswer(t, s.askState(), "2-nil", time.Now(), 0)
	})
}

func TestTopicThatHasEndedWithoutAReplayIsPartial(t *testing.T) {
	for _, feeds := range []string{plainTemplate, mappedTemplate, `feeds: [{template: "http://o/{topic}", resume: none}]`} {
		play(t, feeds, func(s *stage) {
			l, p := s.openFor("t", "")
			l.leaveUntilClosed(p.Send("key: 1\ndata: {\"k\":1}\n\n"))
			for range 2 {
				asked := s.askState()
				(<-s.origin.requests).Status(http.StatusNoContent)
				wantAnswer(t, asked, `"partial"`, time.Now(), 0)
				time.Sleep(10 * time.Second)
			}
		})
	}
}

func TestLateRefusalLeavesTheTopicDownUntilItOpens(t *testing.T) {
	play(t, plainTemplate, func(s *stage) {
		asked := s.Ask("t", "")
		slow := s.origin.WantRequest("")
		l := <-asked
		slow.Status(http.StatusNotFound)
		s.origin.WantNone(4 * time.Second)
		s.origin.WantRequest("").Status(http.StatusNotFound)
		l.WantSources("down")

		s.origin.WantRequest("").Open().Events(1, 1)
		time.Sleep(time.Second)
		l.Want("1 1")
		l.WantSources("up")
	})
}

// heldRecords commits a record only when the test lets it.
type heldRecords struct {
	cursorNode
	release chan struct{}
}

func (h heldRecords) CommitBatch(ctx context.Context, batch []ringbuf.Submission) {
	<-h.release
	h.cursorNode.CommitBatch(ctx, batch)
}

func TestViewerOfAClosingTopicWaitsForTheReplay(t *testing.T) {
	play(t, plainTemplate, func(s *stage) {
		records := heldRecords{s.feeds.templates.cursors, make(chan struct{})}
		s.feeds.templates.cursors = records
		s.visitEmptyTopic("id: 0\n\n")

		asked := s.askState()
		time.Sleep(time.Millisecond)
		close(records.release)
		s.origin.WantRequest("0").Open().sendScore(1)
		wantAnswer(t, asked, "1-nil", time.Now(), replayQuiet)
	})
}

// visitEmptyTopic lets one viewer come and go before the first event, and returns the id that it resumes with.
func (s *stage) visitEmptyTopic(greeting string) (id string) {
	s.t.Helper()
	asked := s.askState()
	s.origin.WantRequest("").Open().Send(greeting)
	var response struct{ ID string }
	if err := json.Unmarshal([]byte(<-asked), &response); err != nil {
		s.t.Fatal(err)
	}
	time.Sleep(5 * time.Second)
	return response.ID
}

func TestEmptyTopicResumesForAViewerWhoReturns(t *testing.T) {
	for kind, c := range map[string]struct{ feeds, want string }{
		"plain":  {plainTemplate, `1 {"k":1,"n":1}`},
		"mapped": {mappedTemplate, goalLine(1)},
	} {
		var id string
		visit := func(s *stage) { id = s.visitEmptyTopic("id: 0\n\n") }
		comeBack := func(s *stage) {
			asked := s.Ask("t", id)
			s.origin.WantRequest("0").Open().Send(goals(1, 1))
			(<-asked).Want(c.want)
		}
		t.Run(kind+" reload", func(t *testing.T) {
			play(t, c.feeds, func(s *stage) {
				visit(s)
				s.reloadSources()
				comeBack(s)
			})
		})
		t.Run(kind+" restart", func(t *testing.T) { playRestart(t, c.feeds, visit, comeBack) })
	}
}

func TestEmptyTopicWithoutAnIDHasAGapForAViewerWhoReturns(t *testing.T) {
	for _, feeds := range []string{mappedTemplate, `feeds: [{template: "http://o/{topic}", event_key: "{k}", resume: none}]`} {
		play(t, feeds, func(s *stage) {
			id := s.visitEmptyTopic(":\n")
			s.reloadSources()
			asked := s.Ask("t", id)
			s.origin.WantRequest("").Open().Send(goals(2, 2))
			(<-asked).Want(anyGap, goalLine(2))
		})
	}
}

func TestOriginsIDIsNotTakenForAPosition(t *testing.T) {
	for _, id := range []string{"5-0", "1798000000000-0"} {
		play(t, plainTemplate, func(s *stage) {
			s.visitEmptyTopic("id: 1799000000000-0\n\n")
			s.reloadSources()
			asked := s.Ask("t", id)
			s.origin.WantRequest(id).Open()
			<-asked
		})
	}
}
