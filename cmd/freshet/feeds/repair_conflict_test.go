package feeds

import (
	"testing"
	"time"

	"freshet/cluster"
)

func TestRepeatBeforeTheGapDoesNotBeatTheResponse(t *testing.T) {
	reset := "id: 1\nevent: reset\ndata: [" + value("a1") + "]\n\n"
	for name, c := range map[string]struct {
		again string
		delay time.Duration
		want  []string
	}{
		"a value":                  {numbered("2:b1"), 3 * time.Second, []string{"gap", "b1", "a2", "b2", "c2"}},
		"a snapshot":               {reset + numbered("2:b1"), 3 * time.Second, nil},
		"a snapshot, and no marks": {reset + numbered("2:b1"), 0, []string{"harmless", "a2", "b2", "c2"}},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, boardFeed(keyedBoard+", snapshot: reset, updates: replace"), func(s *stage) {
				p, l := s.loadBoard()
				p.Send(reset + numbered("2:b1") + "id: 3\n\n") // so that b1 is not the event of Last-Event-ID
				l.WantChanges("a1", "-b", "-c", "b1")
				p.Cut()
				s.origin.WantRequest("3").Open().Send(c.again + originsGap)
				snapshot := s.WantSnapshotRequest(0)
				time.Sleep(c.delay)
				snapshot.Serve(board("a2", "b2", "c2"))
				if c.want != nil {
					l.WantChanges(c.want...)
				}
				s.WantState("t", value("a2"), value("b2"), value("c2"))
			})
		})
	}
}

func TestStateThatLostAStreamedKeyStaysPartial(t *testing.T) {
	play(t, "topics: {keys: 3}\n"+boardFeed(keyedBoard), func(s *stage) {
		p, _ := s.loadBoard()
		p.Data(value("a2"), value("b2"), value("c2"), value("d2"))
		s.WantState("t", "partial", value("b2"), value("c2"), value("d2"))
		s.WantSnapshotRequest(22 * time.Second).Serve(board("a2", "b2", "c2", "d2"))
		s.WantState("t", "partial", value("b2"), value("c2"), value("d2"))
	})
}

func TestResponseKeepsAnotherFeedsKeys(t *testing.T) {
	t.Run("alone", func(t *testing.T) { testResponseKeepsAnotherFeedsKeys(t, "") })
	t.Run("with snapshot", func(t *testing.T) { testResponseKeepsAnotherFeedsKeys(t, "snapshot: reset, updates: replace, ") })
}

func testResponseKeepsAnotherFeedsKeys(t *testing.T, settings string) {
	const feed = `topic: t, event_key: "{k}", retry: 10ms, idle_timeout: 1h`
	play(t, `feeds: [{name: t, url: "http://o/t", snapshot_url: /all, snapshot_each: all, `+settings+feed+`}, {name: u, url: "http://o/u", `+feed+`}]`, func(s *stage) {
		first, second := s.origin.WantRequest(""), s.origin.WantRequest("")
		if first.request.URL.Path != "/t" {
			first, second = second, first
		}
		second.Open().Data(value("u1"))
		time.Sleep(time.Second)
		first.Open().Send("event: reset\ndata: " + value("a1") + "\n\n")
		s.WantSnapshotRequest(0).Serve(board("a1"))
		s.passRecheck(board("a1"))
		second.Data(value("u2"))
		s.WantState("t", value("a1"), value("u2"))
		s.WantSnapshotRequest(22 * time.Second).Serve(board("a1"))
		first.Data(value("b1")) // its own, which the next response removes
		time.Sleep(10 * time.Second)
		first.Cut()
		s.origin.WantRequest("").Open()
		s.WantSnapshotRequest(0).Serve(board("a2"))
		s.WantState("t", value("u2"), value("a2"))
	})
}

func TestSuccessorMarksNoRepairedTopic(t *testing.T) {
	play(t, boardFeed(`topic: "t/{$.t}", event_key: "{k}", snapshot_each: all, idle_timeout: 1h`), func(s *stage) {
		all := `{"t":"x",` + board("a1", "b1")[1:]
		p := s.origin.WantRequest("").Open()
		s.WantSnapshotRequest(0).Serve(all)
		s.passRecheck(all)
		p.Send("id: 1\n" + originsGap)
		s.WantSnapshotRequest(0).Status(500)
		s.WantSnapshotRequest(5 * time.Second).Serve(all)
		s.passRecheck(all)
		s.WantSnapshotRequest(22 * time.Second).Serve(all)
		s.WantState("t/x", value("a1"), value("b1"))
		s.TakeOver(s.node)
		const change = `{"t":"x","k":"a","v":2}`
		s.origin.WantRequest("1").Open().Data(change)
		s.WantState("t/x", value("b1"), change)
	})
}

func TestOrdinaryGapFollowsAHarmlessOne(t *testing.T) {
	play(t, boardFeed(`topic: "t/{k}", event_key: "{k}", snapshot_each: all`), func(s *stage) {
		p, _ := s.loadBoard()
		p.Cut()
		p = s.origin.WantRequest("").Open()
		s.WantSnapshotRequest(0).Serve(board("a1"))
		s.passRecheck(board("a1"))
		p.Cut()
		s.origin.WantRequest("").Open()
		s.WantSnapshotRequest(0).Status(500)
		s.WantState("t/a", "partial", value("a1"))
	})
}

func TestIncrementsBuildOnTheResponse(t *testing.T) {
	play(t, boardFeed(keyedBoard+", snapshot: reset"), func(s *stage) {
		p, _ := s.loadBoard()
		p.Send("event: reset\ndata: " + value("a1") + "\n\n")
		time.Sleep(time.Second)
		p.Cut()
		const increment = `{"k":"a","w":1}`
		p = s.origin.WantRequest("").Open().Data(increment)
		s.WantSnapshotRequest(0).Serve(board("a2"))
		s.WantState("t", value("a1"), value("a2"), increment)
		s.passRecheck(board("a2"))
		p.Cut()
		s.origin.WantRequest("").Open().Data(increment)
		snapshot := s.WantSnapshotRequest(0)
		time.Sleep(3 * time.Second)
		snapshot.Serve(board("a3"))
		s.WantState("t", "partial", value("a1"), value("a2"), increment, increment)
	})
}

func TestSnapshotURLKeepsItsSecret(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", snapshot_url: "/all?token=verysecret123", `+keyedBoard+`}]`, func(s *stage) {
		s.origin.WantRequest("").Open()
		r := s.origin.WantRequest("").Respond(403)
		r.Send("bad token verysecret123")
		r.w.Close()
		s.WantLogged("snapshot not loaded", true)
		s.WantLogged("verysecret123", false)
	})
}

func TestIncrementThatCannotWaitIsMarked(t *testing.T) {
	play(t, boardFeed(keyedBoard+", snapshot: reset"), func(s *stage) {
		p, _ := s.loadBoard()
		p.Send("event: reset\ndata: " + value("a1") + "\n\n")
		time.Sleep(time.Second)
		const increment = `{"k":"a","w":1}`
		p.Send(originsGap + "data: " + increment + "\n\n")
		s.WantSnapshotRequest(0).Serve(board("a2"))
		s.WantState("t", "partial", value("a1"), increment)
	})
}

// The origin does not send its gap again to a successor.
func TestLossOutlivesItsPull(t *testing.T) {
	play(t, boardFeed(keyedBoard), func(s *stage) {
		p, _ := s.loadBoard()
		p.Send(numbered("1:c1"))
		time.Sleep(time.Second)
		p.Send(originsGap)
		s.WantSnapshotRequest(0)
		s.TakeOver(s.node)
		s.origin.WantRequest("1").Open()
		s.WantState("t", "partial", value("a1"), value("b1"), value("c1"))
		s.WantSnapshotRequest(0).Serve(board("a2"))
		s.WantState("t", value("a2"))
	})
}

func TestSuccessorCommitsTheDifferences(t *testing.T) {
	play(t, boardFeed(keyedBoard), func(s *stage) {
		p, _ := s.loadBoard()
		p.Send(numbered("1:c1"))
		s.TakeOver(&failingNode{s.node, `"v":2`, cluster.ErrStale})
		p = s.origin.WantRequest("1").Open()
		l := s.Listen("t", "")
		p.Send(originsGap)
		s.WantSnapshotRequest(0).Serve(board("a2", "b1"))
		s.TakeOver(s.node)
		s.origin.WantRequest("1").Open()
		s.WantSnapshotRequest(0).Serve(board("a2", "b1"))
		l.WantChanges("harmless", "a2", "-c")
		s.WantState("t", value("b1"), value("a2"))
	})
}

func TestCachedResponseTakesNoGoalBack(t *testing.T) {
	play(t, boardFeed(keyedBoard), func(s *stage) {
		p, _ := s.loadBoard()
		p.Data(value("a2"))
		time.Sleep(time.Second)
		p.Cut()
		s.origin.WantRequest("").Open()
		s.WantSnapshotRequest(0).Serve(board("a1", "b1", "c1"))
		time.Sleep(3 * time.Second)
		s.WantState("t", "partial", value("b1"), value("c1"), value("a2"))
		s.WantSnapshotRequest(2 * time.Second).Serve(board("a2", "b1", "c1"))
		s.WantState("t", value("a2"), value("b1"), value("c1"))
	})
}

func TestLaggingReplicaIsCorrectedInFiveSeconds(t *testing.T) {
	play(t, boardFeed(keyedBoard+", idle_timeout: 1h"), func(s *stage) {
		p, l := s.loadBoard()
		p.Data(value("b2"), value("a2"))
		l.WantChanges("b2", "a2")
		s.reconnect(p)
		s.WantSnapshotRequest(0).Serve(board("a1", "b2", "c1"))
		s.WantSnapshotRequest(5 * time.Second).Serve(board("a2", "b2", "c1"))
		l.WantChanges("harmless", "a1", "a2")
		s.WantSnapshotRequest(27 * time.Second).Serve(board("a2", "b2", "c1"))
		s.origin.WantNone(time.Minute)
	})
}

func TestRecheckDelaysNoRequestForAGap(t *testing.T) {
	for name, respond := range map[string]func(*pulled){
		"answered": func(p *pulled) { p.Serve(board("a1")) },
		"failed":   func(p *pulled) { p.Status(500) },
		"metered":  func(p *pulled) { p.Respond(429, "Retry-After", "60").w.Close() },
		"running":  func(*pulled) {},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, boardFeed(keyedBoard), func(s *stage) {
				p := s.origin.WantRequest("").Open()
				s.WantSnapshotRequest(0).Serve(board("a1"))
				respond(s.WantSnapshotRequest(5 * time.Second))
				time.Sleep(time.Second)
				l := s.Listen("t", "")
				s.reconnect(p)
				s.WantSnapshotRequest(0).Serve(board("a2"))
				l.WantChanges("harmless", "a2")
			})
		})
	}
}

func TestAnotherSpellingIsNoSignOfACache(t *testing.T) {
	play(t, boardFeed(keyedBoard), func(s *stage) {
		p, _ := s.loadBoard()
		p.Data(value("a2"), `{"v": 1.0, "k": "a"}`)
		time.Sleep(time.Second)
		s.reconnect(p)
		s.WantSnapshotRequest(0).Serve(board("a1", "b1", "c1"))
		s.WantState("t", value("b1"), value("c1"), value("a1"))
	})
}

// Repeats would spend the provider's quota. The gap's own request and the late recheck are worth that.
func TestOnlyTheEarlyRecheckIsGivenUpAfterA4xx(t *testing.T) {
	for status, next := range map[int]time.Duration{429: 27 * time.Second, 403: 27 * time.Second, 503: 5 * time.Second} {
		play(t, boardFeed(keyedBoard+", idle_timeout: 1h"), func(s *stage) {
			s.origin.WantRequest("").Open()
			s.WantSnapshotRequest(0).Status(status)
			s.WantSnapshotRequest(5 * time.Second).Serve(board("a1"))
			s.WantSnapshotRequest(5 * time.Second).Status(status)
			request := s.WantSnapshotRequest(next)
			if status >= 500 {
				request.Serve(board("a1"))
				request = s.WantSnapshotRequest(27 * time.Second)
			}
			request.Status(status)
			s.WantSnapshotRequest(5 * time.Second).Serve(board("a2"))
			s.WantState("t", value("a2"))
			s.origin.WantNone(5 * time.Minute)
		})
	}
}

func TestEarlyRecheckIsGivenUpAfterA4xxOfAFurtherPage(t *testing.T) {
	const program = `topic: t, transform: 'select($url) | (.all[] | {key: .k, data: .}), (select(.next) | {next})'`
	play(t, boardFeed(program+", idle_timeout: 1h"), func(s *stage) {
		s.origin.WantRequest("").Open()
		s.WantSnapshotRequest(0).Serve(board("a1"))
		s.WantSnapshotRequest(5 * time.Second).Serve(`{"next":"?page=2","all":[]}`)
		s.origin.WantRequest("").Status(429)
		s.WantSnapshotRequest(27 * time.Second).Serve(board("a1"))
	})
}
