package warnings

import (
	"log/slog"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/acme"
	"freshet/cmd/freshet/internal/expiry"
)

// expiries names the certificates on disk that have expired or are about to.
func expiries(c *config.Config) []string {
	var warnings expiry.Warnings
	warnings.AddFiles(c.TLS.Cert, c.TLS.Key)
	for _, files := range c.TLS.Certificates {
		warnings.AddFiles(files.Cert, files.Key)
	}
	warnings.AddFiles(c.Cluster.TLS.Cert, c.Cluster.TLS.Key)

	stored, err := acme.New(c.TLS.ACME, slog.New(slog.DiscardHandler))
	if err != nil { // it is reported as an error
		return warnings
	}
	stored.Load()
	for domain, pair := range stored.Certificates {
		if pair != nil {
			warnings.Add(expiry.OfDomain(domain), pair.Leaf)
		}
	}
	return warnings
}
