package relay

import (
	"context"
	"net/http"
	"net/netip"
	"net/url"

	"freshet/relay/access"
	"freshet/relay/clients"
	"freshet/relay/internal/clientnet"
)

// A publisher is what decides whether a client may publish. It can outlive its request.
type publisher struct {
	credentials access.Credentials
	client      netip.Addr
	notLocal    *Problem // why Config.Dev does not admit it without a token
}

func (r *Relay) publisherOf(req *http.Request, query url.Values) publisher {
	who := publisher{credentials: r.access.Credentials(req, query), client: clients.ParseAddr(req.RemoteAddr)}
	if r.config.Dev {
		who.notLocal = r.checkDev(req)
	}
	return who
}

// authorize decides a publisher's request, see mayPublish.
func (r *Relay) authorize(ctx context.Context, who publisher, request access.Request) (access.Verdict, *Problem) {
	if r.isReadOnly() {
		return readOnly, problemOf(&readOnly)
	}
	request.Credentials, request.Client = who.credentials, who.client
	knewRevocations := r.hasRevocations.Load()
	v, ask := r.access.Decide(request)
	if ask != nil {
		decided := make(chan access.Verdict, 1)
		ask(func(v access.Verdict) { decided <- v })
		select {
		case v = <-decided:
		case <-ctx.Done():
		}
	}
	switch {
	case v.Answer == access.Allowed && request.Action == access.Publish && !knewRevocations:
		if problem := r.awaitRevocations(ctx); problem != nil {
			return access.Verdict{}, problem
		}
		return r.authorize(ctx, who, request)
	case v.Answer == access.Allowed:
		r.reserve.NotePublisher(clientnet.Of(who.client))
		return v, nil
	case r.config.Dev:
		return access.Verdict{}, who.notLocal
	}
	return v, problemOf(&v)
}

// awaitRevocations waits until Logs that share revocations have passed them on after a start.
func (r *Relay) awaitRevocations(ctx context.Context) *Problem {
	if logs, ok := r.config.Logs.(interface{ AwaitRevocations(context.Context) error }); ok {
		if !r.admission.publish() {
			return r.tooManyPublishes()
		}
		defer r.admission.published()
		if err := logs.AwaitRevocations(ctx); err != nil {
			return newProblem(http.StatusServiceUnavailable, "%v", err)
		}
	}
	r.hasRevocations.Store(true)
	return nil
}
