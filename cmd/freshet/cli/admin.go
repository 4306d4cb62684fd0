package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"freshet/cmd/freshet/admin"
	"freshet/cmd/freshet/config"
)

// AdminHelp is for the help pages of commands that have an Admin.
const AdminHelp = `Asks a relay's admin listener, which is at -admin, or FRESHET_ADMIN, or ` + defaultAdmin + `.`

const defaultAdmin = "http://127.0.0.1:8081"

// Admin is the admin listener that a command asks.
type Admin struct{ url, file string }

// DefineAdmin declares -admin and -config.
func DefineAdmin(flags *flag.FlagSet) *Admin {
	a := &Admin{}
	flags.StringVar(&a.url, "admin", "", "the `URL` or HOST:PORT of a relay's admin listener (or FRESHET_ADMIN; default "+defaultAdmin+"); its token is FRESHET_ADMIN_TOKEN")
	flags.StringVar(&a.file, "config", "", "without -admin, use listen.admin of this configuration `FILE` (or FRESHET_CONFIG)")
	return a
}

// Get reads an answer; see admin.Get.
func (a *Admin) Get(ctx context.Context, t *Terminal, path string, answer any) error {
	return a.ask(ctx, t, path, func(ctx context.Context, relay string) error { return admin.Get(ctx, relay, path, answer) })
}

// Post is Get with the method POST.
func (a *Admin) Post(ctx context.Context, t *Terminal, path string, answer any) error {
	return a.ask(ctx, t, path, func(ctx context.Context, relay string) error { return admin.Post(ctx, relay, path, answer) })
}

func (a *Admin) ask(ctx context.Context, t *Terminal, path string, do func(ctx context.Context, relay string) error) error {
	relay := strings.TrimRight(cmp.Or(a.url, t.Variable("FRESHET_ADMIN")), "/")
	token := strings.TrimSpace(t.Variable("FRESHET_ADMIN_TOKEN"))
	if token == "" && (relay == "" || a.file != "") { // an implicit configuration's token goes to its own relay only
		c, _ := a.Config(t) // see configured
		token = c.Listen.AdminToken
	}
	if relay == "" {
		var err error
		if relay, err = a.configured(t, path); err != nil {
			return err
		}
		if token == "" {
			token = installedToken(installedFolder, relay)
		}
	}
	if isAddress(relay) {
		relay, _ = listenerURL(relay) // it takes any address
	}
	if !isURL(relay) {
		return Misuse("-admin %q is not a URL of the form http://HOST:PORT", relay)
	}
	err := do(admin.WithToken(ctx, token), relay)
	if errors.Is(err, admin.ErrUnauthorized) {
		return fmt.Errorf("%w; set FRESHET_ADMIN_TOKEN", err)
	}
	if errors.Is(err, admin.ErrNoAnswer) {
		return fmt.Errorf("%w; its admin listener is chosen with -admin URL", err)
	}
	return err
}

// Config loads the relay's configuration, as config.Load does.
func (a *Admin) Config(t *Terminal) (*config.Config, error) {
	return config.Load(config.Layers{File: a.file, Environ: t.Environ})
}

// configured returns the URL of the listener that serves path by the relay's configuration. Mistakes
// in other settings do not matter: the caller's shell may lack the relay's secrets.
func (a *Admin) configured(t *Terminal, path string) (string, error) {
	c, err := a.Config(t)
	problems, _ := errors.AsType[config.Problems](err)
	if slices.ContainsFunc(problems, func(p config.Problem) bool { return p.Key == "listen.admin" || p.Key == "" && a.file != "" }) {
		return "", err
	}
	address := c.Listen.Admin
	if c.Listen.Health && (path == "/healthz" || path == "/readyz") {
		address = cmp.Or(address, c.Listen.Plain)
	}
	return listenerURL(address)
}

// listenerURL returns the URL at which this machine reaches a listener.
func listenerURL(address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", fmt.Errorf("%w: listen.admin is off", admin.ErrNoAnswer)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() { // Go listens on both IP versions then
		host = "127.0.0.1"
	}
	return "http://" + net.JoinHostPort(host, port), nil
}

// isAddress reports whether text has the form HOST:PORT, as listen.admin does.
func isAddress(text string) bool {
	_, port, err := net.SplitHostPort(text)
	if err != nil {
		return false
	}
	_, err = strconv.ParseUint(port, 10, 16)
	return err == nil
}

func isURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
}
