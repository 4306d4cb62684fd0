package access

import (
	"errors"
	"net/url"
)

// serverOf returns the scheme and host of a URL, for the log. Any other part may be a credential.
func serverOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return "invalid"
	}
	return u.Scheme + "://" + u.Host
}

// withoutURL removes the URL from an HTTP client's error.
func withoutURL(err error) error {
	if cause, ok := errors.AsType[*url.Error](err); ok {
		return cause.Err
	}
	return err
}
