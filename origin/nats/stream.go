package nats

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"sync"
)

// A Stream is a stream of JetStream as the origin of a feed. Set the fields, then use its Open for an origin.Source. Do
// not change the fields after.
type Stream struct {
	// URLs have the form nats://HOST:PORT/STREAM. They name the stream and servers of the NATS cluster that has it.
	// With tls://, the connection must be encrypted; with nats://, the server decides.
	URLs []string
	// Topic is the topic of all records. "" = a record's subject is its topic. Only Read uses it.
	Topic string

	// How the relay logs in: with a user and a password, a token, or a
	// credentials file, which is read for each connection.
	User, Password string
	Token          string
	Credentials    string
	// TLS is for servers with a private certificate authority, or which ask for a client certificate. If it is set, the
	// connection must be encrypted. nil = the system's authorities.
	TLS *tls.Config

	// Log gets warnings about the stream's settings and permissions, each once; nil = none.
	Log *slog.Logger

	budget consumerBudget
	warned sync.Map // by message
}

// Check returns an error that names the invalid setting.
func (s *Stream) Check() error {
	if _, _, err := s.servers(); err != nil {
		return err
	}
	ways := 0
	for _, set := range []bool{s.User != "" || s.Password != "", s.Token != "", s.Credentials != ""} {
		if set {
			ways++
		}
	}
	if ways > 1 {
		return errors.New("user and password, token, and creds are different ways to log in: set one")
	}
	if s.Credentials != "" {
		if _, err := os.ReadFile(s.Credentials); err != nil {
			return fmt.Errorf("creds: %w", err)
		}
	}
	return nil
}

// servers parses the URLs.
func (s *Stream) servers() (servers []string, stream string, err error) {
	if len(s.URLs) == 0 {
		return nil, "", errors.New("url is missing")
	}
	for _, text := range s.URLs {
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "nats" && u.Scheme != "tls" || u.Host == "" {
			return nil, "", errors.New("url is not of the form nats://HOST:PORT/STREAM")
		}
		if u.User != nil {
			return nil, "", errors.New("url contains a login, which would appear in logs: set user and password, or token")
		}
		name := strings.TrimPrefix(u.Path, "/")
		switch {
		case name == "" || strings.ContainsAny(name, "/.*> ") || u.RawQuery != "" || u.Fragment != "":
			return nil, "", fmt.Errorf("url nats://%s does not end in the name of a stream: write nats://HOST:PORT/STREAM", u.Host)
		case stream != "" && name != stream:
			return nil, "", fmt.Errorf("url names the streams %q and %q: the URLs of a feed are servers that have the same one", stream, name)
		}
		stream = name
		servers = append(servers, u.Scheme+"://"+u.Host)
	}
	return servers, stream, nil
}
