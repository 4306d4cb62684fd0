package relay

import (
	"io"
	"mime"
	"net/http"
	"strings"

	"freshet/origin/charset"
	"freshet/origin/sse"
)

// declaredCharset returns the charset parameter of the Content-Type; "" = none.
func declaredCharset(h http.Header) string {
	contentType := h.Get("Content-Type")
	if !strings.Contains(contentType, ";") {
		return ""
	}
	_, parameters, _ := mime.ParseMediaType(contentType)
	return parameters["charset"]
}

// asUTF8 converts a body from its declared charset. cutShort explains the errors of reading it.
func asUTF8(h http.Header, body io.Reader) (io.Reader, *Problem) {
	text, err := charset.NewReader(body, declaredCharset(h))
	if err != nil {
		p := newProblem(http.StatusUnsupportedMediaType, "%v", err)
		p.Field = "Content-Type"
		return nil, p
	}
	return text, nil
}

// checkNotSubscribing refuses a POST that accepts only an event stream and does not send one. Some
// SSE clients subscribe that way, and their request must not be broadcast.
func checkNotSubscribing(h http.Header) *Problem {
	if !accepts(h, "text/event-stream") || isMedia(h.Get("Content-Type"), "text/event-stream") {
		return nil
	}
	for media, weight := range weights(h["Accept"]) {
		if media != "text/event-stream" && media != "" && weight > 0 {
			return nil
		}
	}
	return badField("Accept", "this POST accepts only text/event-stream, so it looks like an attempt to subscribe: "+
		"subscribe with GET, or publish with Accept: application/json")
}

// A formatCheck notices a body that is declared as an event stream and is something else. An SSE
// parser would ignore every line of it.
type formatCheck struct {
	begun bool // something other than white space has come
}

// chunk refuses JSON at its first byte, since the body may be endless.
func (f *formatCheck) chunk(p []byte) *Problem {
	if f.begun {
		return nil
	}
	for len(p) > 0 && strings.IndexByte(" \t\r\n"+charset.BOM, p[0]) >= 0 { // a chunk may end within the mark
		p = p[1:]
	}
	if f.begun = len(p) > 0; f.begun && (p[0] == '{' || p[0] == '[') {
		return notEventStream()
	}
	return nil
}

// end refuses a complete body that had unknown fields and no event.
func (f *formatCheck) end(d *sse.Decoder, hadEvents bool) *Problem {
	if !hadEvents && d.Ignored() > 0 {
		return notEventStream()
	}
	return nil
}

func notEventStream() *Problem {
	return badField("Content-Type", `the body is not text/event-stream: an event is "data: ..." and a blank line. `+
		`Send JSON lines to /events as application/x-ndjson, each with "topic" and "data"`)
}
