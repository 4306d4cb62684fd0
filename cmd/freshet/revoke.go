package main

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"math"
	"net/url"
	"regexp"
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
	literal := findToken(r.token)
	token, damaged := mendJWT(literal, r.token)
	claims, _ := access.Config{}.Inspect(token) // empty unless it is a JWT
	query := url.Values{"token": tokenIDs(token)}
	if token != literal {
		query.Add("token", access.TokenID(literal)) // a publish token can contain a JWT
	}
	if literal != r.token {
		query.Add("token", access.TokenID(r.token)) // or look like a link or a cookie
	}
	what := "the publish token or token id that was given (it is not a JWT)"
	var left time.Duration // until the token expires
	switch {
	case r.subject != "":
		query = url.Values{"subject": {r.subject}}
		what = fmt.Sprintf("all tokens issued so far to %q", r.subject)
	case claims.ExpiresAt != nil:
		what = fmt.Sprintf("the JWT with the id %q and the subject %q", query.Get("token"), claims.Subject)
		left = time.Until(time.Unix(min(claims.ExpiresAt.Unix(), math.MaxUint32), 0)) // relays store 32 bits
	}
	const margin = time.Minute // for the relays' clocks
	query.Set("for", cmp.Or(r.valid, fmt.Sprintf("%.0fs", max(usualRevocation, left+margin).Seconds())))
	if err := r.admin.Post(ctx, t, "/revoke?"+query.Encode(), nil); err != nil {
		return err
	}
	if damaged { // only now, since a publish token can look like this
		return errors.New("this looks like a damaged JWT, and no JWT was revoked: pass one whole token, or use -subject " +
			"(if it is a token of publish.tokens, it was revoked)")
	}
	lasts, _ := config.ParseDuration(query.Get("for")) // the relay has accepted it
	fmt.Fprintf(t.Stdout, "revoked at least until %s: %s\n", time.Now().Add(lasts).UTC().Format(time.RFC3339), what)
	if lasts < left {
		t.Say("the token expires later, and works again after that date unless a longer revocation exists: repeat this without -for")
	}
	if r.isAtMirror(ctx, t) {
		t.Say("this relay is a mirror, so this affects only that mirror: revoke at a relay of the cluster too")
	}
	return nil
}

// isAtMirror goes by a metric, which the mirrors of older releases have too.
func (r *revokeFlags) isAtMirror(ctx context.Context, t *cli.Terminal) bool {
	var metrics strings.Builder
	err := r.admin.Get(ctx, t, "/metrics", &metrics)
	return err == nil && strings.Contains(metrics.String(), "\nfreshet_mirror_up ")
}

var (
	tokenInHeader = regexp.MustCompile(`(?i)\bbearer\s+([^\s"']+)`)
	tokenInLink   = regexp.MustCompile(`(?:^|[?&;])access_token=([^&#\s"'>]+)`)
	// A JWT in quotes or in a cookie.
	tokenInText = regexp.MustCompile(`["'=](eyJ[\w-]+\.[\w-]+\.[\w-]+)`)
	// A JWT, or the start of one.
	dottedText = regexp.MustCompile(`eyJ[\w-]+(\.[\w-]+)*`)
	jwtHeader  = regexp.MustCompile(`^\{.*"(alg|typ|kid)"`)
)

// findToken returns the token in a pasted text, which may be the token alone.
func findToken(text string) string {
	if match := tokenInLink.FindStringSubmatch(text); match != nil {
		token, _ := url.PathUnescape(match[1]) // "" after an error
		return cmp.Or(token, match[1])
	}
	for _, pattern := range []*regexp.Regexp{tokenInHeader, tokenInText} {
		if match := pattern.FindStringSubmatch(text); match != nil {
			return match[1]
		}
	}
	return strings.TrimSpace(text)
}

// mendJWT returns the token that was found in a pasted text, or the text's only JWT if line breaks or
// punctuation have spoiled that token. It reports whether the text has a JWT that it cannot mend.
func mendJWT(found, text string) (token string, damaged bool) {
	if isJWT(found) || !strings.Contains(found, "eyJ") {
		return found, false
	}
	joined := strings.Join(strings.Fields(text), "")
	candidates := dottedText.FindAllString(joined, -1)
	if len(candidates) == 1 && isJWT(candidates[0]) {
		return candidates[0], false
	}
	return found, hasJWTHeader(joined)
}

func isJWT(text string) bool {
	c, err := access.Config{}.Inspect(text)
	return (err == nil || c.ExpiresAt != nil) && !strings.ContainsAny(text, "\r\n") // base64 skips line breaks
}

// hasJWTHeader reports whether a JWT begins somewhere in text.
func hasJWTHeader(text string) bool {
	for _, candidate := range dottedText.FindAllString(text, -1) {
		header, _, _ := strings.Cut(candidate, ".")
		decoded, _ := base64.RawURLEncoding.DecodeString(header) // as far as it goes
		if jwtHeader.Match(decoded) {
			return true
		}
	}
	return false
}

// tokenIDs returns the ids that relays may know the token by. The text may be an id itself.
func tokenIDs(text string) []string {
	c, err := access.Config{}.Inspect(text)
	switch {
	case err != nil && c.ExpiresAt == nil: // with exp, only its rights could not be read
		return []string{text, access.TokenID(text)}
	case c.ID != "":
		return []string{c.ID}
	}
	return []string{access.SignedID(text), access.TokenID(text)} // publish.tokens can have the form of a signed token
}
