package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/node"
	"freshet/origin"
	"freshet/relay/access"
)

var tokenCommand = &cli.Command{
	Name:    "token",
	Args:    "[TOPIC]",
	Summary: "create or inspect an access token",
	Details: `Prints a JWT signed with access.secret, which comes from -config or FRESHET_ACCESS_SECRET.

	freshet token -read 'account/7' -read 'scores/*' -for 8h
	freshet token -read 'news/*' -grant 'quotes/*=AAPL,fx/*' -subject ada
	freshet token -publish 'scores/*' -subject scoreboard -for 30d

In -grant, the first "=" ends the topic: write \= for one in its name.

With -link and a TOPIC it prints a URL at which anybody can read that topic for that time. It
is for clients that can send neither a cookie nor a header. The relay needs access.query.

	freshet token -link clock/hall-3 -for 30d -url https://relay.example

With -show it decodes a token, and says whether a relay with this configuration accepts it.

	freshet token -show "$TOKEN"`,
	Define: defineToken,
}

// tokenFlags describe the token to make, or the one to explain.
type tokenFlags struct {
	config *config.Layers
	token  origin.Token
	valid  time.Duration
	link   bool
	url    string
	show   string
}

func defineToken(flags *flag.FlagSet) cli.Action {
	f := &tokenFlags{config: cli.Config(flags), valid: time.Hour}
	flags.Var((*cli.Repeated)(&f.token.Read), "read", "allow reading this `TOPIC`, or scores/* for all below scores; repeatable")
	flags.Func("grant", "allow reading only some keys of a topic or pattern: `TOPIC=KEYS`, with KEYS as in ?keys=; repeatable", f.addGrant)
	flags.Var((*cli.Repeated)(&f.token.Publish), "publish", "allow publishing to this `TOPIC`, or scores/* for all below scores; repeatable")
	flags.StringVar(&f.token.Subject, "subject", "", "the `USER` who has the token; \"freshet revoke -subject\" revokes all of a user's tokens")
	flags.Func("for", "how long it is valid, `TIME`: 90s, 8h, 30d (default 1h)", func(text string) (err error) {
		f.valid, err = config.ParseDuration(text)
		return err
	})
	flags.BoolVar(&f.link, "link", false, "print a signed URL for one TOPIC")
	flags.StringVar(&f.url, "url", "", "the relay's `URL` for -link (or FRESHET_URL; default "+cli.DefaultURL+")")
	flags.StringVar(&f.show, "show", "", "decode this `TOKEN`")
	return f.run
}

var (
	grantFlag = regexp.MustCompile(`^((?:\\=|[^=])*)=(.*)$`)
	listItem  = regexp.MustCompile(`(?:\\.?|[^,\\])+`) // a key of a comma-separated list, with its escapes
)

func (f *tokenFlags) addGrant(text string) error {
	parts := grantFlag.FindStringSubmatch(text)
	if parts == nil {
		return errors.New("want TOPIC=KEYS, such as 'quotes/*=AAPL,fx/*'")
	}
	topic, keys := strings.ReplaceAll(parts[1], `\=`, "="), parts[2]
	f.token.Grants = append(f.token.Grants, origin.Grant{Topics: []string{topic}, Keys: listItem.FindAllString(keys, -1)})
	return nil
}

func (f *tokenFlags) run(_ context.Context, t *cli.Terminal, args []string) error {
	rights := len(f.token.Read) + len(f.token.Grants) + len(f.token.Publish)
	switch {
	case f.link && (len(args) != 1 || rights > 0):
		return cli.Misuse("-link is for reading one TOPIC, which stands alone: freshet token -link clock/hall-3")
	case !f.link && len(args) > 0:
		return cli.Misuse("takes no argument without -link: write -read %q, or -publish", args[0])
	case f.show == "" && !f.link && rights == 0:
		return cli.Misuse("needs -read TOPIC, -publish TOPIC, or both; -grant TOPIC=KEYS allows only some keys")
	case f.valid <= 0:
		return cli.Misuse("-for must be more than 0")
	}
	f.config.Environ = t.Environ
	conf, err := config.Load(*f.config)
	if err != nil {
		return err
	}
	if f.show != "" {
		return showToken(t.Stdout, f.show, conf)
	}
	if conf.Access.Secret == "" {
		return fmt.Errorf("there is no access.secret to sign with: set it as the relay has it, with -config FILE or %s", config.Variable("access.secret"))
	}
	f.token.Expires = time.Now().Add(f.valid)
	f.token.Issuer, f.token.Audience = conf.Access.Issuer, conf.Access.Audience
	var text string
	if f.link {
		var base string
		if base, err = cli.BaseURL(cmp.Or(f.url, t.Variable("FRESHET_URL"), cli.DefaultURL)); err != nil {
			return err
		}
		text, err = f.token.Link(base, args[0], conf.Access.Secret)
	} else {
		text, err = f.token.Sign(conf.Access.Secret)
	}
	if err == nil {
		text, err = renameClaim(text, conf.Access)
	}
	if err != nil {
		return err
	}
	if f.link && !conf.Access.Query {
		t.Say("the relay accepts this link only with access.query on")
	}
	_, err = fmt.Fprintln(t.Stdout, text)
	return err
}

// renameClaim moves the rights of a token, or of the one that ends a link, to access.claim.
func renameClaim(text string, a config.Access) (string, error) {
	if a.Claim == "" || a.Claim == "freshet" {
		return text, nil
	}
	start, claims := strings.LastIndexByte(text, '=')+1, jwt.MapClaims{}
	if _, _, err := jwt.NewParser().ParseUnverified(text[start:], claims); err != nil {
		return "", err
	}
	claims[a.Claim] = claims["freshet"]
	delete(claims, "freshet")
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(a.Secret))
	return text[:start] + token, err
}

// showToken prints what a token says, a line for each fact.
func showToken(w io.Writer, text string, conf *config.Config) error {
	c, err := node.AccessConfig(conf).Inspect(text)
	if err != nil {
		return fmt.Errorf("that is not a token like those of \"freshet token\", a JWT: %w", err)
	}
	rows := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	oneLine := strings.NewReplacer("\n", `\n`, "\t", `\t`)
	fact := func(name, text string) { fmt.Fprintf(rows, "%s\t%s\n", name, oneLine.Replace(printable(text))) }
	fact("subject", cmp.Or(c.Subject, "nobody"))
	fact("id", cmp.Or(c.ID, access.SignedID(text)))
	fact("may read", cmp.Or(strings.Join(c.Freshet.Read, ", "), "nothing"))
	grants, mistake := c.Freshet.KeyGrants()
	for _, g := range grants {
		fact("may read keys", fmt.Sprintf("%q of %s", g.Keys, strings.Join(g.Topics, ", ")))
	}
	if mistake != nil {
		fact("malformed", mistake.Error())
	}
	fact("may publish to", cmp.Or(strings.Join(c.Freshet.Publish, ", "), "nothing"))
	if c.ExpiresAt == nil {
		fact("expires", "never, so no relay accepts it")
	} else if left := time.Until(c.ExpiresAt.Time).Round(time.Second); left > 0 {
		fact("expires", fmt.Sprintf("%s, in %v", c.ExpiresAt.UTC().Format(time.RFC3339), left))
	} else {
		fact("expires", fmt.Sprintf("%s, %v ago", c.ExpiresAt.UTC().Format(time.RFC3339), -left))
	}
	if conf.Access.Secret == "" && conf.Access.Keys == "" {
		fact("signature", "not checked: neither access.secret nor access.keys is set")
		return rows.Flush()
	}
	only := *conf
	only.Publish.Tokens, only.Access.Ask = nil, ""
	a, err := access.New(node.AccessConfig(&only), access.Host{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	if err := a.Check(text); err != nil {
		fact("taken", "no: "+err.Error())
	} else {
		fact("taken", "yes, by relays with this configuration")
	}
	return rows.Flush()
}
