package access

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

const (
	refetchEvery = 5 * time.Minute  // how often keys are fetched
	fetchAgain   = 10 * time.Second // shortest time between two fetches, when tokens name unknown keys
	fetchTimeout = 5 * time.Second
	keepKeys     = 24 * time.Hour // how long keys are valid while the key server is down
	mostKeyBytes = 1 << 20        // of a JWKS
)

// mayFetch reports whether a fetch is under way or allowed.
func (k *keys) mayFetch() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.url != "" && (k.fetching || time.Since(k.began) >= fetchAgain)
}

// fetchCount returns how many fetches have ended. k can be nil.
func (k *keys) fetchCount() uint64 {
	if k == nil {
		return 0
	}
	return k.fetches.Load()
}

// hasFailed reports whether the last fetch has failed, so that the key server may have further keys.
func (k *keys) hasFailed() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.failed
}

// fetch starts to fetch the keys, unless the last fetch was a moment ago. It calls then afterwards. It returns false if
// there is no fetch.
func (k *keys) fetch(then func()) bool {
	if k.url == "" {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.fetching {
		now := time.Now()
		if now.Sub(k.began) < fetchAgain || !k.background.run(k.get) {
			return false
		}
		k.began, k.fetching = now, true
	}
	k.waiting = append(k.waiting, then)
	return true
}

// get fetches the keys.
func (k *keys) get(ctx context.Context) {
	set, err := k.request(ctx)
	if err == nil {
		k.use(set)
	}
	k.metrics.fetch(err == nil).Inc()

	k.mu.Lock()
	failed, now := k.failed, time.Now()
	k.failed = err != nil
	if err == nil {
		k.fetched = now
	}
	lost := len(k.signers) > 0 && now.Sub(k.fetched) > keepKeys
	waiting := k.waiting
	k.fetches.Add(1)
	k.fetching, k.waiting = false, nil
	k.mu.Unlock()
	switch {
	case lost:
		k.replace(nil, nil)
		k.log.Error("keys could not be fetched for too long, so signed tokens are refused", "url", serverOf(k.url), "error", err, "for", keepKeys)
	case err != nil && !failed:
		k.log.Error("keys could not be fetched; the known ones are still used", "url", serverOf(k.url), "error", err)
	case err == nil && failed:
		k.log.Info("keys were fetched again", "url", serverOf(k.url))
	}
	for _, then := range waiting {
		then()
	}
}

// use replaces the keys by a fetched set, and warns when it becomes empty or has a new unusable key.
func (k *keys) use(set *keySet) {
	k.mu.Lock()
	wasEmpty, skipped := k.choose != nil && len(k.signers) == 0, k.skipped
	k.skipped = set.skipped
	k.mu.Unlock()
	k.replace(set.publicKeys(), set.choose)
	if set.skipped != "" && set.skipped != skipped {
		k.log.Warn("unusable key was skipped", "url", serverOf(k.url), "error", set.skipped)
	}
	if len(set.keys) == 0 && !wasEmpty {
		k.log.Error("key set has no signature key, so its tokens are refused", "url", serverOf(k.url))
	}
}

func (k *keys) request(ctx context.Context) (*keySet, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, k.url, nil)
	if err != nil {
		return nil, errors.New("access.keys is not a valid URL") // err quotes it
	}
	res, err := k.client.Do(req)
	if err != nil {
		return nil, withoutURL(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the key server responded %d, not 200", res.StatusCode)
	}
	text, err := io.ReadAll(io.LimitReader(res.Body, mostKeyBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > mostKeyBytes {
		return nil, fmt.Errorf("the key set is larger than %d bytes", mostKeyBytes)
	}
	return parseKeySet(text)
}

// noRedirects makes a client return redirects instead of following them.
func noRedirects(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
