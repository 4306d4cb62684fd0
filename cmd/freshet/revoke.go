package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"net/url"
	"strings"
	"time"

	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/config"
	"freshet/relay/access"
)

var revokeCommand = &cli.Command{
	Name:    "revoke",
	Summary: "revoke tokens across the cluster",
	Details: `Ends the streams that were opened with the tokens, at every relay of the cluster, within a
second, and refuses the tokens from then on: all tokens of a user that were issued so far,
or one token. Tokens issued after the command has returned are valid if they have an "iat"
claim. That claim has whole seconds, so -subject waits for the next one.

	freshet revoke -subject ada
	freshet revoke -token "$TOKEN"

Pass the token, a link or Bearer header that has it, or its id, which "freshet token -show" prints.
Of several JWTs, links or Bearer headers, each is revoked. Pass any other token or id alone.
Tokens of publish.tokens can be revoked too. A revocation lasts 30 days, or until a JWT that you
pass expires, if that is later. For a user's tokens or an id, give a longer lifetime with -for.
At a mirror, the command affects only that mirror. With history.dir, the revocation is
on disk when the command returns. Without it, a full restart of the relay or cluster
loses it: also remove the token from publish.tokens, or rotate the key.

` + cli.AdminHelp,
	Define: func(flags *flag.FlagSet) cli.Action {
		r := &revokeFlags{admin: cli.DefineAdmin(flags)}
		flags.StringVar(&r.subject, "subject", "", "revoke all tokens of this `USER`")
		flags.StringVar(&r.token, "token", "", "revoke this `TOKEN`, or the one with this id")
		flags.StringVar(&r.valid, "for", "", "how long the tokens are valid, `TIME`: 8h, 90d (default 30d)")
		return cli.WithoutArguments(r.run)
	},
}

type revokeFlags struct {
	admin                 *cli.Admin
	subject, token, valid string
}

// usualRevocation is how long a revocation lasts without -for, at least.
const usualRevocation = 30 * 24 * time.Hour

func (r *revokeFlags) run(ctx context.Context, t *cli.Terminal) error {
	if (r.subject == "") == (r.token == "") {
		return cli.Misuse("needs -subject USER, or -token TOKEN")
	}
	if hasJWTHeader(r.subject) {
		return cli.Misuse("-subject takes a user, and this looks like a JWT: pass it with -token")
	}
	var err error
	if r.subject != "" {
		err = r.revoke(ctx, t, revocation{
			query: url.Values{"subject": {r.subject}},
			what:  fmt.Sprintf("all tokens issued so far to %q", r.subject),
		})
	} else {
		err = r.revokePasted(ctx, t)
	}
	if err != nil {
		return err
	}
	if r.isAtMirror(ctx, t) {
		t.Say("this relay is a mirror, so this affects only that mirror: revoke at a relay of the cluster too")
	}
	return nil
}

// A revocation is one request to the relay.
type revocation struct {
	query url.Values
	what  string        // for the report; "" = none
	left  time.Duration // until the token expires; 0 = unknown
}

func revocationOf(token string) revocation {
	ids := tokenIDs(token)
	v := revocation{query: url.Values{"token": ids}, what: "the publish token or token id that was given (it is not a JWT)"}
	claims, _ := access.Config{}.Inspect(token) // empty unless it is a JWT
	if isJWT(token) {
		v.what = fmt.Sprintf("the JWT with the id %q and the subject %q", ids[0], claims.Subject)
	}
	if claims.ExpiresAt != nil {
		v.left = time.Until(time.Unix(min(claims.ExpiresAt.Unix(), math.MaxUint32), 0)) // relays store 32 bits
	}
	return v
}

// revokePasted revokes each token in the text of -token.
func (r *revokeFlags) revokePasted(ctx context.Context, t *cli.Terminal) error {
	pasted := parsePaste(r.token)
	if len(pasted.tokens) > 1 {
		t.Say("the text has %d tokens: revoking each", len(pasted.tokens))
	}
	for i, token := range pasted.tokens {
		v := revocationOf(token)
		if i == 0 {
			for _, text := range pasted.lookalikes {
				v.query.Add("token", access.TokenID(text))
			}
		}
		if pasted.isDamaged && !isJWT(token) {
			v.what = ""
		}
		if err := r.revoke(ctx, t, v); err != nil {
			return err
		}
	}
	if pasted.isDamaged { // only now, since a publish token can look like this
		return errors.New("the text seems to have a damaged JWT, which was not revoked: pass that token whole, or use -subject " +
			"(if it is a token of publish.tokens, it was revoked)")
	}
	return nil
}

func (r *revokeFlags) revoke(ctx context.Context, t *cli.Terminal, v revocation) error {
	const margin = time.Minute // for the relays' clocks
	v.query.Set("for", cmp.Or(r.valid, fmt.Sprintf("%.0fs", max(usualRevocation, v.left+margin).Seconds())))
	if err := r.admin.Post(ctx, t, "/revoke?"+v.query.Encode(), nil); err != nil {
		return err
	}
	lasts, _ := config.ParseDuration(v.query.Get("for")) // the relay has accepted it
	if v.what != "" {
		fmt.Fprintf(t.Stdout, "revoked at least until %s: %s\n", time.Now().Add(lasts).UTC().Format(time.RFC3339), v.what)
	}
	if lasts < v.left {
		t.Say("the token expires later, and works again after that date unless a longer revocation exists: repeat this without -for")
	}
	return nil
}

// isAtMirror goes by a metric, which the mirrors of older releases have too.
func (r *revokeFlags) isAtMirror(ctx context.Context, t *cli.Terminal) bool {
	var metrics strings.Builder
	err := r.admin.Get(ctx, t, "/metrics", &metrics)
	return err == nil && strings.Contains(metrics.String(), "\nfreshet_mirror_up ")
}
