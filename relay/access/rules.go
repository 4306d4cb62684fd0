package access

import (
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"time"

	"freshet/origin/sse"
)

// rules are made from a Config, and replaced with it.
type rules struct {
	*Authorizer

	// static after construction
	config     Config
	restricted bool // some topics are not public
	public     patterns
	secrets    secrets
	keys       *keys
	tokens     *tokens // nil = there are no keys, so no signed tokens
	publishers []*publisher
	files      []*file
	asker      *asker // nil = there is no application to ask
}

// newRules returns the rules of a Config. It keeps the keys, publishers and asker whose settings have not changed.
func (a *Authorizer) newRules(c Config, before *rules) (*rules, error) {
	if c.Transport == nil {
		c.Transport = before.config.Transport
	}
	if c.Transport == nil {
		c.Transport = &http.Transport{
			Proxy:                  http.ProxyFromEnvironment,
			ForceAttemptHTTP2:      true,
			MaxIdleConnsPerHost:    a.host.Questions,
			IdleConnTimeout:        time.Minute,
			MaxResponseHeaderBytes: 64 << 10,

			// A timeout resets only an HTTP/2 stream. Pings end a dead connection.
			HTTP2: &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 10 * time.Second},
		}
	}
	rs := &rules{Authorizer: a, config: c, public: c.Public}
	for i, p := range c.Public {
		if err := sse.CheckPattern(p); err != nil {
			return nil, fmt.Errorf("access.public[%d]: %w", i, err)
		}
	}
	for i, p := range c.Read {
		if example, _ := fillSubject(p, "sub"); sse.CheckPattern(example) != nil {
			return nil, fmt.Errorf("access.read[%d]: %q is not a pattern like news/* or users/{sub}/*", i, p)
		}
	}
	rs.takeKeys(before)
	if err := rs.takePublishers(before); err != nil {
		return nil, err
	}
	if c.Ask != "" {
		if rs.asker = before.asker; c.Ask != before.config.Ask {
			var err error
			if rs.asker, err = a.newAsker(&c); err != nil {
				return nil, err
			}
		}
	}
	rs.restricted = rs.tokens != nil || rs.asker != nil
	var errs []error
	for _, f := range rs.files {
		_, err := f.read()
		errs = append(errs, err)
	}
	if weakness := c.Weakness(); weakness != "" {
		a.log.Warn("tokens can be forged", "reason", weakness)
	}
	return rs, errors.Join(errs...)
}

func (rs *rules) takeKeys(before *rules) {
	c, old := &rs.config, &before.config
	if c.Secret == "" && c.Keys == "" {
		return
	}
	// A grant does not know how its token came, so all of them end when one of the ways is closed.
	sameWays := (c.Cookie == old.Cookie || old.Cookie == "") && (c.Query || !old.Query)
	sameChecks := c.Keys == old.Keys && c.Issuer == old.Issuer && c.Audience == old.Audience
	sameRights := c.claimName() == old.claimName() && slices.Equal(c.Read, old.Read)
	if sameWays && sameChecks && sameRights {
		rs.secrets, rs.keys = before.secrets, before.keys
	}
	if rs.keys == nil {
		rs.keys = rs.newKeys()
	}
	rs.secrets = rs.secrets.next(c.secretTexts())
	rs.tokens = rs.newTokens()
	if c.Keys != "" && rs.keys.url == "" {
		rs.files = append(rs.files, &file{key: "access.keys", path: c.Keys, take: rs.keys.readPEM})
	}
}

func (rs *rules) takePublishers(before *rules) error {
	for i, p := range rs.config.Publishers {
		if p.Token == "" && p.File == "" {
			return fmt.Errorf("publish.tokens[%d] is empty", i)
		}
		for _, topic := range p.Topics {
			if err := sse.CheckPattern(topic); err != nil {
				return fmt.Errorf("publish.tokens[%d].topics: %w", i, err)
			}
		}
		same := slices.IndexFunc(before.config.Publishers, func(old Publisher) bool { return reflect.DeepEqual(old, p) })
		var own *publisher
		if same >= 0 {
			own = before.publishers[same]
		} else {
			own = rs.newPublisher(p)
		}
		rs.publishers = append(rs.publishers, own)
		if p.File != "" {
			rs.files = append(rs.files, &file{key: fmt.Sprintf("publish.tokens[%d].file", i), path: p.File, take: own.readFile})
		}
	}
	return nil
}

// retire ends the grants of keys and tokens that the next rules do not have.
func (rs *rules) retire(after *rules) {
	for _, s := range rs.secrets {
		if !slices.Contains(after.secrets, s) {
			rs.withdraw(s)
		}
	}
	if rs.keys != nil && rs.keys != after.keys {
		rs.keys.replace(nil, nil)
	}
	for _, p := range rs.publishers {
		if !slices.Contains(after.publishers, p) {
			p.replace()
		}
	}
}
