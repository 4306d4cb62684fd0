package relay

import (
	"iter"
	"net/http"
	"strconv"
	"strings"
)

// accepts reports whether the request's Accept names the media type, and does not refuse it.
func accepts(h http.Header, media string) bool {
	for name, weight := range weights(h["Accept"]) {
		if name == media && weight > 0 {
			return true
		}
	}
	return false
}

// prefersGzip reports whether the client accepts gzip, and does not prefer an uncompressed answer, which is the
// alternative (RFC 9110, section 12.5.3).
func prefersGzip(h http.Header) bool {
	const unnamed = -1.0
	gzip, identity, others := unnamed, unnamed, unnamed
	for coding, weight := range weights(h["Accept-Encoding"]) {
		switch coding {
		case "gzip", "x-gzip":
			gzip = max(gzip, weight)
		case "identity":
			identity = weight
		case "*":
			others = weight
		}
	}
	if gzip == unnamed {
		gzip = others
	}
	return gzip > 0 && gzip >= identity
}

// buffersGzip reports whether the client is a library that asks for gzip by default, and then holds the text
// back until it has 8 or 16 KiB, or the response ends.
func buffersGzip(h http.Header) bool {
	// Programs often replace the agent of Ruby's Net::HTTP, but it inflates only if they leave this header alone.
	isRuby := h.Get("Accept-Encoding") == "gzip;q=1.0,deflate;q=0.6,identity;q=0.3"
	isApache := strings.Contains(h.Get("User-Agent"), "Apache-HttpClient/")
	return isRuby || isApache
}

// weights yields the members of a header such as Accept, in lower case, with their weights (RFC 9110, section 12.4.2).
// The weight is 1 if there is none, and 0 if it is invalid.
func weights(lines []string) iter.Seq2[string, float64] {
	return func(yield func(string, float64) bool) {
		for _, line := range lines {
			for part := range strings.SplitSeq(line, ",") {
				name, params, _ := strings.Cut(part, ";")
				if !yield(strings.ToLower(strings.TrimSpace(name)), weight(params)) {
					return
				}
			}
		}
	}
}

func weight(params string) float64 {
	for param := range strings.SplitSeq(params, ";") {
		name, value, _ := strings.Cut(param, "=")
		if !strings.EqualFold(strings.TrimSpace(name), "q") {
			continue
		}
		q, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
		if err != nil || !(q >= 0 && q <= 1) {
			return 0
		}
		return q
	}
	return 1
}
