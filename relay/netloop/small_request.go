package netloop

import (
	"bytes"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// usualFields is enough header fields for a publisher, including those that proxies add.
const usualFields = 24

var lineEnd = []byte("\r\n")

// A smallRequest is the memory of a small request, which can take the connection's next one too.
//
// It has its own parser, since http.ReadRequest would leave half of a POST's garbage, and collections
// decide the p99 latency. That parser accepts only what net/http's server would pass to the handler
// as it is. Strings are never overwritten, so a handler may keep those.
type smallRequest struct {
	http.Request
	fields []headerField // in the order of their lines
}

// A headerField is a parsed line. A client repeats most lines in each request, and those cost nothing.
type headerField struct {
	line, name, value string
	values            [1]string // for Request.Header, where a handler may change it
}

// parse takes a head that begins with "POST /", without its empty line. It reports false if the request needs net/http.
func (r *smallRequest) parse(head []byte) bool {
	header := r.Header
	if header == nil {
		header = http.Header{}
	}
	clear(header)
	r.Request = http.Request{Method: http.MethodPost, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Header: header}
	requestLine, fieldLines, _ := bytes.Cut(head, lineEnd)
	if !r.parseRequestLine(requestLine) || !r.parseFields(fieldLines) {
		return false
	}
	if header.Get("Pragma") == "no-cache" && header["Cache-Control"] == nil { // as net/http does (RFC 7234 5.4)
		header.Set("Cache-Control", "no-cache")
	}
	return r.takeHost() && r.takeLength() && r.isPlain()
}

// isWorthKeeping reports whether an idle connection may hold the memory. It never shrinks, and a stranger could
// make it a hundred KiB.
func (r *smallRequest) isWorthKeeping() bool { return len(r.fields) <= usualFields }

func (r *smallRequest) parseRequestLine(line []byte) bool {
	target, version, _ := bytes.Cut(line[len("POST "):], []byte(" "))
	if string(version) != "HTTP/1.1" {
		return false
	}
	var err error
	r.RequestURI = string(target)
	r.URL, err = url.ParseRequestURI(r.RequestURI)
	return err == nil
}

func (r *smallRequest) parseFields(lines []byte) bool {
	r.resizeFields(bytes.Count(lines, lineEnd))
	for i := range r.fields {
		var line []byte
		line, lines, _ = bytes.Cut(lines, lineEnd)
		f := &r.fields[i]
		isRepeated := f.line != "" && f.line == string(line)
		if !isRepeated && !f.parse(string(line)) {
			return false
		}
		if earlier := r.Header[f.name]; earlier != nil {
			r.Header[f.name] = append(earlier, f.value)
		} else {
			f.values[0] = f.value
			r.Header[f.name] = f.values[:]
		}
	}
	return true
}

// resizeFields keeps the first fields, and forgets those beyond count.
func (r *smallRequest) resizeFields(count int) {
	if count < len(r.fields) {
		clear(r.fields[count:])
	}
	r.fields = slices.Grow(r.fields, max(0, count-len(r.fields)))[:count]
}

func (f *headerField) parse(line string) bool {
	name, value, hasColon := strings.Cut(line, ":")
	if !hasColon || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
		return false
	}
	*f = headerField{line: line, name: textproto.CanonicalMIMEHeaderKey(name), value: textproto.TrimString(value)}
	return true
}

// takeHost moves the field Host out of the header.
func (r *smallRequest) takeHost() bool {
	hosts := r.Header["Host"]
	if len(hosts) != 1 {
		return false
	}
	r.Host = hosts[0]
	delete(r.Header, "Host")
	return r.Host != "" && httpguts.ValidHostHeader(r.Host)
}

// takeLength finds the length of the body.
func (r *smallRequest) takeLength() bool {
	lengths := r.Header["Content-Length"]
	if r.Header["Transfer-Encoding"] != nil || len(lengths) > 1 {
		return false
	}
	if lengths == nil {
		return true
	}
	length, err := strconv.ParseUint(lengths[0], 10, 63)
	r.ContentLength = int64(length)
	return err == nil
}

// isPlain reports whether net/http's server would do nothing for the request but call the handler.
func (r *smallRequest) isPlain() bool {
	closes := httpguts.HeaderValuesContainsToken(r.Header["Connection"], "close")
	return !closes && r.Header["Expect"] == nil
}
