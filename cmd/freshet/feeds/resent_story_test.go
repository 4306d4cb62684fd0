package feeds

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const (
	resendingFeed = `feeds: [{name: t, url: "http://o/", retry: 10ms, topic: t, event_key: "{k}", max_event: 100%s}]`
	originsGap    = "event: freshet.gap\ndata: {}\n\n"
)

// numbered returns a message for each text such as "7:a1".
func numbered(messages ...string) (text string) {
	for _, m := range messages {
		id, data, _ := strings.Cut(m, ":")
		text += "id: " + id + "\ndata: " + value(data) + "\n\n"
	}
	return text
}

func TestValuesThatAreSentAgainClearTheirMarks(t *testing.T) {
	for name, c := range map[string]struct {
		again string
		want  []string
	}{
		"after the origin's gap":  {originsGap + numbered("2:a2", "3:b1"), []string{"gap", "a2", "b1"}},
		"before the origin's gap": {numbered("2:a2", "3:b1") + originsGap, []string{"gap", "a2", "b1"}},
		"among older ones":        {originsGap + numbered("1:a1", "2:a2", "3:b1"), []string{"gap", "a2", "b1"}},
		"before ids fall back":    {numbered("2:a2", "1:b2"), []string{"gap", "b2", "a2"}},
	} {
		for _, isSuccessor := range []bool{false, true} {
			t.Run(fmt.Sprint(name, isSuccessor), func(t *testing.T) {
				play(t, fmt.Sprintf(resendingFeed, ""), func(s *stage) {
					l := s.interruptAfter(numbered("1:a1", "2:a2", "3:b1"), isSuccessor)
					s.origin.WantRequest("3").Open().Send(c.again)
					time.Sleep(time.Second)
					l.WantChanges(c.want...)
					s.WantState("t", value(c.want[1]), value(c.want[2]))
				})
			})
		}
	}
}

func TestRepeatsThatProveNothingStayDropped(t *testing.T) {
	tooLarge := "data: " + value("b"+strings.Repeat("1", 100)) + "\n\n"
	for name, parts := range map[string][]string{
		"an older value":           {originsGap + numbered("1:a1")},
		"after dropped data":       {tooLarge + numbered("2:a2")},
		"before dropped data":      {numbered("2:a2") + tooLarge},
		"long before a later loss": {numbered("2:a2"), originsGap},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, fmt.Sprintf(resendingFeed, ""), func(s *stage) {
				p := s.origin.WantRequest("").Open().Send(numbered("1:a1", "2:a2"))
				time.Sleep(time.Second)
				l := s.Listen("t", "")
				p.Cut()
				p = s.origin.WantRequest("2").Open()
				for _, part := range parts {
					p.Send(part)
					time.Sleep(2 * time.Second)
				}
				l.WantChanges("gap")
				s.WantState("t", "partial", value("a2"))
			})
		})
	}
}

// An origin may begin with the event of Last-Event-ID whether or not that is still its key's value.
func TestEventOfLastEventIDCountsOnlyInAListOfValues(t *testing.T) {
	for name, c := range map[string]struct {
		parts []string
		pause time.Duration
		want  []string
	}{
		"alone after the gap":    {[]string{originsGap + numbered("2:b1")}, 0, []string{"gap"}},
		"alone before the gap":   {[]string{numbered("2:b1") + originsGap}, 0, []string{"gap"}},
		"before a live event":    {[]string{originsGap + numbered("2:b1"), numbered("9:a2")}, 2 * time.Second, []string{"gap", "a2"}},
		"with all other keys":    {[]string{originsGap + numbered("2:b1", "9:a2")}, 0, []string{"gap", "a2", "b1"}},
		"in a list of two reads": {[]string{originsGap + numbered("2:b1"), numbered("9:a2")}, 100 * time.Millisecond, []string{"gap", "a2", "b1"}},
	} {
		for _, isSuccessor := range []bool{false, true} {
			t.Run(fmt.Sprint(name, isSuccessor), func(t *testing.T) {
				play(t, fmt.Sprintf(resendingFeed, ""), func(s *stage) {
					l := s.interruptAfter(numbered("1:a1", "2:b1"), isSuccessor)
					p := s.origin.WantRequest("2").Open()
					for _, part := range c.parts {
						p.Send(part)
						time.Sleep(c.pause)
					}
					time.Sleep(time.Second)
					l.WantChanges(c.want...)
				})
			})
		}
	}
}

func TestListOfValuesMayOmitAKey(t *testing.T) {
	play(t, fmt.Sprintf(resendingFeed, ""), func(s *stage) {
		p := s.origin.WantRequest("").Open().Send(numbered("1:a1", "2:b1", "3:c1"))
		time.Sleep(time.Second)
		l := s.Listen("t", "")
		p.Cut()
		p = s.origin.WantRequest("3").Open().Send(originsGap + numbered("2:b1"))
		time.Sleep(2 * time.Second)
		p.Send(numbered("3:c1"))
		l.WantChanges("gap", "b1", "c1")
	})
}

func TestRepeatedSnapshotClearsTheMark(t *testing.T) {
	reset := "id: 1\nevent: reset\ndata: [" + value("a1") + "," + value("b1") + "]\n\n"
	for _, settings := range []string{", snapshot: reset", ", snapshot: reset, updates: replace"} {
		for name, again := range map[string]string{
			"after the gap":  originsGap + reset + numbered("2:c1"),
			"before the gap": reset + numbered("2:c1") + originsGap,
		} {
			t.Run(name+settings, func(t *testing.T) {
				play(t, fmt.Sprintf(resendingFeed, settings), func(s *stage) {
					p := s.origin.WantRequest("").Open().Send(reset + numbered("2:c1", "3:d1"))
					time.Sleep(time.Second)
					p.Cut()
					s.origin.WantRequest("3").Open().Send(again)
					time.Sleep(time.Second)
					s.WantState("t", value("a1"), value("b1"), value("c1"))
				})
			})
		}
	}
}

func TestConfirmedIDMaySkip(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t}]`, func(s *stage) {
		s.origin.WantRequest("").Open().Events(1, 20).Cut()
		request := s.origin.WantRequest("20")
		l := s.Listen("t", "")
		request.Respond(200, "Content-Type", "text/event-stream", "Last-Event-ID", "20").Events(51, 51).Cut()
		s.origin.WantRequest("51").Open().Events(101, 101)
		l.Want("51 51", "gap 51 none origin", "101 101")
	})
}

// interruptAfter sends the feed's first events, and then ends its connection or lets a successor take over.
// It returns a listener that has begun in between.
func (s *stage) interruptAfter(events string, isSuccessor bool) *listener {
	p := s.origin.WantRequest("").Open().Send(events)
	time.Sleep(time.Minute / 2)
	l := s.Listen("t", "")
	if isSuccessor {
		s.TakeOver(s.node)
	} else {
		p.Cut()
	}
	return l
}
