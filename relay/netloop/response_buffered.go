package netloop

import (
	"bytes"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/net/http/httpguts"
)

// A bufferedResponse is an http.ResponseWriter for HTTP/1.1 whose response is sent in one write,
// after the handler has returned.
type bufferedResponse struct {
	header http.Header
	status int  // 0 = WriteHeader was not called
	typed  bool // the handler has set Content-Type
	closes bool // the handler has set Connection: close
	head   bytes.Buffer
	body   []byte
}

// ownFields are set by finish.
var ownFields = map[string]bool{"Content-Length": true, "Transfer-Encoding": true, "Connection": true, "Date": true}

// reset prepares w for a request. It keeps buffers of the usual size.
func (w *bufferedResponse) reset() {
	if w.header == nil || w.head.Cap() > smallBytes {
		*w = bufferedResponse{header: http.Header{}}
	}
	clear(w.header)
	w.head.Reset()
	w.status, w.body = 0, w.body[:0]
}

func (w *bufferedResponse) Header() http.Header { return w.header }

func (w *bufferedResponse) WriteHeader(status int) {
	if w.status != 0 || status < http.StatusOK {
		return
	}
	if w.status = status; status == http.StatusNotModified {
		delete(w.header, "Content-Type")
	}
	w.typed = w.header["Content-Type"] != nil
	w.closes = httpguts.HeaderValuesContainsToken(w.header["Connection"], "close")
	line := strconv.AppendInt(append(w.head.AvailableBuffer(), "HTTP/1.1 "...), int64(status), 10)
	w.head.Write(append(append(append(line, ' '), http.StatusText(status)...), "\r\n"...))
	_ = w.header.WriteSubset(&w.head, ownFields)
}

func (w *bufferedResponse) Write(p []byte) (int, error) {
	if w.WriteHeader(http.StatusOK); !hasBody(w.status) {
		return 0, http.ErrBodyNotAllowed
	}
	w.body = append(w.body, p...)
	return len(p), nil
}

// SetReadDeadline does nothing: the request is complete.
func (w *bufferedResponse) SetReadDeadline(time.Time) error { return nil }

// finish returns the response. The connection is kept alive if keep is true and the handler has not closed it.
func (w *bufferedResponse) finish(keep bool) (response []byte, kept bool) {
	w.WriteHeader(http.StatusOK)
	p := append(append(w.head.AvailableBuffer(), "Date: "...), date()...)
	if hasBody(w.status) {
		p = strconv.AppendInt(append(p, "\r\nContent-Length: "...), int64(len(w.body)), 10)
	}
	if !w.typed && len(w.body) > 0 {
		p = append(append(p, "\r\nContent-Type: "...), http.DetectContentType(w.body)...)
	}
	if kept = keep && !w.closes; !kept {
		p = append(p, "\r\nConnection: close"...)
	}
	w.head.Write(append(append(p, "\r\n\r\n"...), w.body...))
	return w.head.Bytes(), kept
}
