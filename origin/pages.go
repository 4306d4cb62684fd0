package origin

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

const maxPages = 1000

// A pageTrail has the pages that were read of one poll, or of one response of the SnapshotURL, and limits further ones.
type pageTrail struct {
	first    string   // its address
	further  []string // their addresses
	bytes    int      // of all
	maxBytes int
}

// follow is a PageFunc. get returns at most one byte more than limit.
func (t *pageTrail) follow(base, link string, get func(address string, limit int) ([]byte, error)) (address string, body []byte, err error) {
	number := len(t.further) + 2
	fail := func(err error) (string, []byte, error) {
		return "", nil, &sideError{fmt.Sprintf("page %d", number), err}
	}
	address, err = t.resolve(base, link)
	switch {
	case err != nil:
		return fail(err)
	case t.has(address):
		return fail(errors.New("next leads back to an earlier page"))
	case number > maxPages:
		return fail(fmt.Errorf("a response may have %d pages", maxPages))
	}
	if body, err = get(address, t.maxBytes-t.bytes); err != nil {
		return fail(err)
	}
	t.bytes += len(body)
	if t.bytes > t.maxBytes {
		return fail(fmt.Errorf("the pages together are larger than max_message (%d bytes)", t.maxBytes))
	}
	t.further = append(t.further, address)
	return address, trimBody(body), nil
}

// resolve returns the address of a link in the page base; "" = in the first.
func (t *pageTrail) resolve(base, link string) (string, error) {
	from, err := url.Parse(cmp.Or(base, t.first))
	if err != nil {
		return "", err
	}
	to, err := from.Parse(link)
	if err != nil {
		return "", errors.New("next is not a URL")
	}
	if originOf(to) != originOf(from) {
		return "", fmt.Errorf("next leads to %s; a response stays within %s", originOf(to), originOf(from))
	}
	to.User, to.Fragment = from.User, ""
	return to.String(), nil
}

func (t *pageTrail) has(address string) bool {
	return address == t.first || slices.Contains(t.further, address)
}

// lacksNext reports whether the header of the last page names a next one that was not read. Earlier
// pages do not count, since a transform may reach their next one by another URL.
func (t *pageTrail) lacksNext(last http.Header) bool {
	link, hasNext := nextLink(last)
	if !hasNext {
		return false
	}
	var base string
	if len(t.further) > 0 {
		base = t.further[len(t.further)-1]
	}
	address, err := t.resolve(base, link)
	return err != nil || !t.has(address)
}

// linkPart matches a link's target, or the name and the value of one of its parameters.
var linkPart = regexp.MustCompile(`<([^>]*)>|;\s*([^\s=;,]+)\s*=\s*("(?:[^"\\]|\\.)*"|[^;,]*)`)

// nextLink returns the target of the first Link with the relation "next" (RFC 8288, section 3).
func nextLink(h http.Header) (target string, found bool) {
	for _, part := range linkPart.FindAllStringSubmatch(strings.Join(h["Link"], ","), -1) {
		name, value := strings.ToLower(part[2]), strings.ToLower(strings.Trim(part[3], `"`))
		if name == "" {
			target = part[1]
		} else if name == "rel" && slices.Contains(strings.Fields(value), "next") {
			return target, true
		}
	}
	return "", false
}
