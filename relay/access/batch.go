package access

// judgeBatch decides a Request with Batch. The token is checked once, however many topics follow.
func (rs *rules) judgeBatch(r *Request) Verdict {
	v := rs.judgePublisher(r)
	if v.Answer != Allowed && v.Reason != wrongTopic {
		return v
	}
	g, topics := rs.publishable(r.bearer)
	if len(topics) == 0 {
		return no(Forbidden, wrongTopic, "the token may not publish to any topic; its claim freshet.publish says what it may")
	}
	return Verdict{Answer: Allowed, Grant: g, Publisher: g.login.publisher, topics: topics}
}
