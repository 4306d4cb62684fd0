package scripttest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"freshet/cmd/freshet/internal/rig"
)

// lingering is how long a stream can outlast its token: the relay's leeway and spread, and a reconnect.
const lingering = 13 * time.Second

// A trouble is a way in which the token function misbehaves.
type trouble string

const (
	noTrouble   trouble = ""
	slowTokens  trouble = "slow"
	staleTokens trouble = "stale" // it returns its last token, even if that has expired
	hangs       trouble = "hanging"
	throws      trouble = "failing"
)

// A token is one that the issuer has signed.
type token struct {
	rig.Token
	text      string
	issued    time.Time
	revokedAt time.Time // zero = not revoked
}

// An issuer is the application's token function, for all tabs.
type issuer struct {
	m       *model
	life    time.Duration
	caches  bool // calls get the same token while it is fresh, so that tabs can share a stream
	trouble trouble

	user      string
	plan      []string // the keys that new tokens grant; nil = whole topics
	tokens    []*token
	cached    *token // nil after a change of the account
	inCookie  *token
	revokedTo map[string]time.Time // by user: tokens that are issued before then are revoked
}

// logins are the tokens under which a tab may show values.
type logins struct {
	held         map[*token]bool
	earlier      map[*token]bool // held until replacedAt
	replacedAt   time.Time
	calls        map[int]int // for each open call of the token function, the refreshes before it
	refreshes    int         // calls of refresh
	applied      int         // the refreshes that a token has answered
	mayBeRefused bool        // its token function has returned a token long after its revocation
}

func newIssuer(m *model) *issuer {
	i := &issuer{m: m, life: pick(m, time.Minute, time.Minute, 5*time.Minute, time.Hour), caches: m.chance(0.7)}
	i.user, i.revokedTo = "ada", map[string]time.Time{}
	i.changePlan()
	return i
}

func (i *issuer) changePlan() {
	i.plan, i.cached = nil, nil
	if i.m.chance(0.7) {
		i.plan = i.m.drawKeys()
	}
}

// call answers a call of a tab's token function, now, later or never.
func (i *issuer) call(tab *tab, number int) {
	tab.calls[number] = tab.refreshes
	answer := input{Kind: "token", Number: number}
	delay := 5 * time.Millisecond
	switch i.trouble {
	case hangs:
		i.m.log("%s: token() hangs", tab.name)
		return
	case throws:
		answer.Kind = "error"
	case slowTokens:
		delay = pick[time.Duration](i.m, 1, 4, 12, 40) * time.Second
		fallthrough
	default:
		answer.Text = i.token().text
	}
	i.m.log("%s: token() takes %v, and gives %s", tab.name, delay, i.nameIn(answer.Text))
	i.m.browser.after(delay, func() {
		if i.m.app.renewsBy == "login" && answer.Text != "" {
			i.setCookie(i.find(answer.Text))
		}
		i.m.browser.send(answer)
	})
}

// setCookie gives all tabs a login.
func (i *issuer) setCookie(t *token) {
	i.m.log("the cookie is %s", t.ID)
	i.inCookie = t
	i.m.browser.cookie.Store(t.text)
	for _, tab := range i.m.tabs {
		tab.hold(t)
	}
}

func (i *issuer) token() *token {
	if i.trouble == staleTokens && len(i.tokens) > 0 {
		return i.tokens[len(i.tokens)-1]
	}
	const fresh = 40 * time.Second // more than the relay's notice
	if c := i.cached; c != nil && i.caches && c.revokedAt.IsZero() && time.Until(c.Expires) > fresh {
		return c
	}
	t := &token{issued: time.Now()}
	t.Token = rig.Token{ID: fmt.Sprint("token", len(i.tokens)+1), Subject: i.user, Expires: t.issued.Add(i.life), Topics: allTopics, Keys: i.plan}
	t.text = t.Sign()
	if t.issued.Before(i.revokedTo[i.user]) {
		t.revokedAt = t.issued
	}
	i.tokens, i.cached = append(i.tokens, t), t
	i.m.log("%s is for %s, with the keys %#v", t.ID, t.Subject, t.Keys)
	return t
}

// answered notes that a tab has got the result of a call. The first token that was asked for after a
// refresh ends the earlier logins.
func (i *issuer) answered(tab *tab, number int, text string) {
	t, refreshes := i.find(text), tab.calls[number]
	if t == nil || refreshes < tab.applied {
		return
	}
	if i.m.app.renewsBy == "login" {
		t = i.inCookie // another tab may have logged in since
	}
	if refreshes > tab.applied {
		tab.applied, tab.earlier, tab.replacedAt = refreshes, maps.Clone(tab.held), time.Now()
		clear(tab.held)
	}
	tab.hold(t)
}

func (l *logins) hold(t *token) {
	l.held[t] = true
	if !t.revokedAt.IsZero() && time.Since(t.revokedAt) >= time.Second {
		l.mayBeRefused = true
	}
}

// revoke revokes the user's tokens, and as the relay does, those of the rest of this second.
func (i *issuer) revoke() {
	i.m.must(i.m.relay.RevokeSubject(i.user))
	i.revokedTo[i.user] = time.Now().Truncate(time.Second).Add(time.Second)
	for _, t := range i.tokens {
		if t.Subject == i.user && t.revokedAt.IsZero() {
			t.revokedAt = time.Now()
		}
	}
}

// forgetRevocations is for a relay that has restarted without history.
func (i *issuer) forgetRevocations() {
	clear(i.revokedTo)
	for _, t := range i.tokens {
		t.revokedAt = time.Time{}
	}
}

// find returns the token that a text contains, or nil.
func (i *issuer) find(text string) *token {
	index := slices.IndexFunc(i.tokens, func(t *token) bool { return strings.Contains(text, t.text) })
	if index < 0 {
		return nil
	}
	return i.tokens[index]
}

func (i *issuer) nameIn(text string) string {
	if t := i.find(text); t != nil {
		return t.ID
	}
	return "no token"
}

// plansOf returns the grants of the logins that a tab can be using. A tab need not know of a change of
// plan before it calls refresh, or its token ends.
func (m *model) plansOf(tab *tab) (plans [][]string) {
	if !m.settings.Private {
		return [][]string{nil}
	}
	held := slices.Collect(maps.Keys(tab.held))
	if time.Since(tab.replacedAt) < m.settling() {
		held = slices.AppendSeq(held, maps.Keys(tab.earlier))
	}
	for _, t := range held {
		if t.revokedAt.IsZero() && time.Since(t.Expires) < lingering {
			plans = append(plans, t.Keys)
		}
	}
	return plans
}
