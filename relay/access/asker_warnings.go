package access

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

// warnOfResponse logs a response whose status the application has probably not chosen. The status
// counts all the same. body is the start of the response's body.
func (a *asker) warnOfResponse(res *http.Response, body []byte) {
	allowsWithPage := answerOf(res.StatusCode) == Allowed && isHTML(res.Header, body)
	if allowsWithPage && a.mayLog(&a.lastLogged.page) {
		a.log.Warn("access.ask allowed a client with an HTML page; if that is an error page, anybody can read private topics",
			"url", serverOf(a.url.String()), "status", res.StatusCode,
			"advice", "set a refusing status first, and allow with 204")
	}
	if hasMoved(a.url, res) && a.mayLog(&a.lastLogged.redirect) {
		a.log.Warn("access.ask redirected to another URL, so clients were told to log in",
			"url", serverOf(a.url.String()), "status", res.StatusCode,
			"advice", "redirects are not followed: check the scheme, host and trailing slash of access.ask")
	}
}

var htmlTag = regexp.MustCompile(`<[a-zA-Z!][^<>]*>`)

// isHTML does not go by Content-Type alone. PHP, Django and Express declare HTML for "ok" and for an
// empty body, and PHP prints its errors under whatever type the script has set.
func isHTML(h http.Header, body []byte) bool {
	if strings.Contains(strings.ToLower(h.Get("Content-Type")), "html") {
		return htmlTag.Match(body)
	}
	return strings.HasPrefix(http.DetectContentType(body), "text/html")
}

// hasMoved tells a redirect of the endpoint itself from one to a login page.
func hasMoved(endpoint *url.URL, res *http.Response) bool {
	switch res.StatusCode {
	case http.StatusMovedPermanently, http.StatusPermanentRedirect:
		return true
	case http.StatusTemporaryRedirect: // as FastAPI corrects a trailing slash
		target, err := endpoint.Parse(res.Header.Get("Location"))
		return err == nil && (target.Path == endpoint.Path+"/" || target.Path+"/" == endpoint.Path)
	}
	return false
}
