package access

import (
	"encoding/binary"
	"fmt"
	"math"
	"sync"
	"time"
)

// mostRevocations is how many revocations a relay remembers.
const mostRevocations = 10_000

// A Revocation ends one token, or all tokens of a subject that were issued before it. Exactly one of Subject and Token is set.
type Revocation struct {
	Subject string
	Token   string    // its jti, or else its SignedID; the TokenID of one that is not signed
	Until   time.Time // when the last of these tokens has expired, so that the Revocation can be forgotten
}

// revocations are the revocations that have not expired. They are never removed earlier, so two relays have the same
// ones after each has learned those of the other.
type revocations struct {
	mu  sync.RWMutex
	all map[digest]revocation
}

// A digest is the hash of a subject or a token.
type digest [8]byte

func digestOf(kind, name string) digest {
	whole := fingerprintOf(kind, name)
	return digest(whole[:8])
}

// A revocation has the times of a Revocation, in Unix seconds.
type revocation struct{ at, until uint32 }

// has reports whether a token was revoked. The claim iat has whole seconds. So tokens that were issued in the second of
// the revocation are revoked, too.
func (rs *revocations) has(l *login) bool {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	if len(rs.all) == 0 {
		return false
	}
	if _, is := rs.all[l.token]; is {
		return true
	}
	r, is := rs.all[l.subject]
	return is && l.issued <= int64(r.at)
}

// Revoke ends the tokens' grants, and refuses the tokens from now on. It returns an error if there are too many
// revocations.
func (a *Authorizer) Revoke(r Revocation) error {
	rs := &a.revoked
	m := digestOf("jti", r.Token)
	if r.Subject != "" {
		m = digestOf("sub", r.Subject)
	}
	now := time.Now()
	rs.expire(now)
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if _, known := rs.all[m]; !known && len(rs.all) >= mostRevocations {
		return fmt.Errorf("the limit of %d revocations is reached until one expires; change the key that signs the tokens instead", mostRevocations)
	}
	rs.add(m, revocation{uint32(now.Unix()), uint32(min(r.Until.Unix(), math.MaxUint32))})
	return nil
}

// add adds a revocation, and reports whether that changes anything. rs.mu is held.
func (rs *revocations) add(m digest, r revocation) bool {
	known := rs.all[m]
	r.at, r.until = max(r.at, known.at), max(r.until, known.until)
	if r == known {
		return false
	}
	if rs.all == nil {
		rs.all = make(map[digest]revocation)
	}
	rs.all[m] = r
	return true
}

// Revocations returns all remembered revocations, for another relay to Learn.
func (a *Authorizer) Revocations() []byte {
	rs := &a.revoked
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	set := make([]byte, 0, len(rs.all)*revocationSize)
	for m, r := range rs.all {
		set = append(set, m[:]...)
		set = binary.BigEndian.AppendUint32(set, r.at)
		set = binary.BigEndian.AppendUint32(set, r.until)
	}
	return set
}

const revocationSize = len(digest{}) + 4 + 4

// Learn adds the Revocations of another relay. It reports whether some were new here, and whether the other relay lacks some.
func (a *Authorizer) Learn(set []byte) (learned, lacks bool) {
	rs := &a.revoked
	now := uint32(time.Now().Unix())
	theirs := map[digest]revocation{}
	for ; len(set) >= revocationSize; set = set[revocationSize:] {
		m := digest(set)
		theirs[m] = revocation{binary.BigEndian.Uint32(set[len(m):]), binary.BigEndian.Uint32(set[len(m)+4:])}
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for m, r := range theirs {
		if r.until > now && rs.add(m, r) {
			learned = true
		}
	}
	for m, r := range rs.all {
		if r.until > now && theirs[m] != r {
			lacks = true
		}
	}
	return learned, lacks
}

// expire forgets the revocations of tokens that have expired.
func (rs *revocations) expire(now time.Time) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for m, r := range rs.all {
		if int64(r.until) <= now.Unix() {
			delete(rs.all, m)
		}
	}
}

func (rs *revocations) len() int {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	return len(rs.all)
}
