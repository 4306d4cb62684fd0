package main

import (
	"context"
	"flag"
	"net/url"

	"freshet/cmd/freshet/cli"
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

Pass the token itself or its id, which "freshet token -show" prints. Tokens of
publish.tokens can be revoked too. Relays remember a revocation for 30 days. If your tokens are
valid for longer, or much shorter, say how long with -for. With history.dir, the revocation is
on disk when the command returns. Without it, a full restart of the relay or cluster
loses it: also remove the token from publish.tokens, or rotate the key.

` + cli.AdminHelp,
	Define: func(flags *flag.FlagSet) cli.Action {
		admin := cli.DefineAdmin(flags)
		subject := flags.String("subject", "", "revoke all tokens of this `USER`")
		token := flags.String("token", "", "revoke this `TOKEN`, or the one with this id")
		valid := flags.String("for", "", "how long the tokens are valid, `TIME`: 8h, 90d (default 30d)")
		return cli.WithoutArguments(func(ctx context.Context, t *cli.Terminal) error {
			if (*subject == "") == (*token == "") {
				return cli.Misuse("needs -subject USER, or -token TOKEN")
			}
			query := url.Values{"for": {*valid}}
			if *subject != "" {
				query["subject"] = []string{*subject}
			} else {
				query["token"] = tokenIDs(*token)
			}
			return admin.Post(ctx, t, "/revoke?"+query.Encode(), nil)
		})
	},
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
