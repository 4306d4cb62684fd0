package access

// Identify decides whether a bearer token is validly signed, whatever its rights. Without one, or
// if the relay verifies no signed tokens, the client is Allowed without a Grant. It does not block.
func (a *Authorizer) Identify(c Credentials) Verdict {
	rs := a.rules.Load()
	if c.bearer == "" || rs.tokens == nil {
		return Verdict{Answer: Allowed}
	}
	g, refused := rs.login(c.bearer)
	if refused != nil {
		return *refused
	}
	return Verdict{Answer: Allowed, Grant: g}
}

// NeedsLogin reports whether anonymous clients may not read a topic.
func (a *Authorizer) NeedsLogin(topic string) bool {
	rs := a.rules.Load()
	return rs.restricted && !rs.public.match(topic)
}
