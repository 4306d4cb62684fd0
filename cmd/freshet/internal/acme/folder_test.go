package acme

import (
	"crypto/tls"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/acme/autocert"
)

// throughAutocert returns the certificate that releases up to 0.10.0 serve from a folder.
func throughAutocert(s *stage, dir, name string) (*tls.Certificate, error) {
	old := autocert.Manager{
		Prompt: autocert.AcceptTOS,
		Cache:  autocert.DirCache(filepath.Join(dir, "ca.test%2Fdir")),
		Client: &acme.Client{DirectoryURL: testURL, HTTPClient: &http.Client{Transport: handlerTransport(s.ca.ServeHTTP)}},
	}
	return old.GetCertificate(&tls.ClientHelloInfo{ServerName: name, CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}})
}

func TestFolderSurvivesUpgradeAndRollback(t *testing.T) {
	for _, beginsOld := range []bool{true, false} {
		play(t, func(s *stage) {
			s.domains = []string{"first.test", "second.test"}
			dir := s.settings("a").Dir
			if beginsOld {
				must(throughAutocert(s, dir, "first.test"))
			}
			s.start("a")
			time.Sleep(time.Minute)
			s.wantCurrent("a")
			s.stop("a")
			for _, name := range []string{"first.test", "second.test", "third.test"} {
				must(throughAutocert(s, dir, name))
			}
			time.Sleep(time.Minute)
			s.wantOrders(3)
			if got := len(s.ca.accounts); got != 1 {
				s.Errorf("%d accounts", got)
			}
		})
	}
}

func TestDamagedFilesAreReplaced(t *testing.T) {
	play(t, func(s *stage) {
		s.put("a", testName, issue(testName, 0, time.Hour)[:300])
		s.put("a", testName+attemptsSuffix, []byte("{"))
		s.put("a", accountFile, nil)
		s.start("a")
		time.Sleep(time.Second)
		s.wantLogged("delete the file", 2) // a warning and an error
		dir := string(s.running["a"].folder)
		os.Remove(filepath.Join(dir, accountFile))
		time.Sleep(firstRetry)
		s.stop("a")
		s.start("a")
		s.wantCurrent("a")
		for _, file := range must(os.ReadDir(dir)) {
			if mode := must(file.Info()).Mode(); mode != 0o600 {
				s.Errorf("%s has the mode %v", file.Name(), mode)
			}
		}
	})
}

func TestFailedStoreIsRetried(t *testing.T) {
	play(t, func(s *stage) {
		obstacle := filepath.Join(string(folderOf(s.settings("a"))), testName)
		if err := os.MkdirAll(obstacle, 0o700); err != nil {
			s.Fatal(err)
		}
		s.start("a")
		time.Sleep(5 * time.Minute)
		s.wantCurrent("a")
		s.wantLogged("not stored", 1)
		s.wantLogged("ca.test", 0)
		os.Remove(obstacle)
		time.Sleep(2 * storeRetry)
		if _, err := tls.LoadX509KeyPair(obstacle, obstacle); err != nil {
			s.Error(err)
		}
	})
}

func TestDeletedFolderStaysDeletedAtAStop(t *testing.T) {
	play(t, func(s *stage) {
		s.isSingle = true
		s.start("a")
		time.Sleep(time.Minute)
		os.RemoveAll(s.dirs["a"])
		s.stop("a")
		s.start("a")
		time.Sleep(time.Minute)
		s.wantOrders(2)
	})
}

func TestMirrorsShareAFolder(t *testing.T) {
	play(t, func(s *stage) {
		s.isSingle = true
		s.dirs["b"] = s.settings("a").Dir
		s.jitters = map[string]float64{"a": 0.2, "b": 0.7}
		s.put("a", testName, issue(testName, 119*time.Minute, 3*time.Hour))
		s.start("a", "b")
		time.Sleep(10 * time.Minute)
		s.wantCurrent("a", "b")
		s.wantOrders(1)
		if _, err := s.running["b"].Certificate(challengeHello(testName)); err == nil {
			s.Error("the challenge still gets a response after its order")
		}
	})
}

func TestFailedOrderKeepsAnotherMirrorsCertificate(t *testing.T) {
	play(t, func(s *stage) {
		s.isSingle = true
		s.ca.failsValidations = true
		s.put("a", testName, issue(testName, 130*time.Minute, 3*time.Hour))
		s.start("a")
		time.Sleep(time.Second)
		s.put("a", testName, issue(testName, 0, 3*time.Hour))
		time.Sleep(2 * firstRetry)
		s.wantCurrent("a")
		s.wantOrders(1)
	})
}

func TestTruncatedChainIsReplaced(t *testing.T) {
	play(t, func(s *stage) {
		s.put("a", testName, append(issue(testName, 0, time.Hour), "-----BEGIN CERTIFICATE-----\nMIIB"...))
		s.start("a")
		time.Sleep(time.Minute)
		s.wantOrders(1)
	})
}

func TestMirrorLoadsACertificateDuringItsBackoff(t *testing.T) {
	play(t, func(s *stage) {
		s.isSingle = true
		s.ca.failsValidations = true
		s.start("a")
		time.Sleep(70 * time.Minute)
		s.put("a", testName, issue(testName, 0, 3*time.Hour))
		time.Sleep(2 * maxSleep)
		s.wantCurrent("a")
	})
}
