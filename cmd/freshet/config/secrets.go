package config

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"
)

// secretKey is the one key that has two fields: Access.Secret and Access.OtherSecrets.
const secretKey = "access.secret"

// maxSecrets bounds the signatures that are computed for a forged token.
const maxSecrets = 8

// secrets reads access.secret as a list. Empty entries are dropped, so that ${OLD:-} can stay in the
// file between two rotations.
func (d *document) secrets(node *yaml.Node) {
	var all []string
	list(d, secretKey, node, &all, d.credential)
	all = slices.DeleteFunc(all, isBlank)
	switch {
	case len(all) == 0:
		d.at(node, secretKey, `the list has no secret: write "" to turn this check off`)
	case len(all) > maxSecrets:
		d.at(node, secretKey, fmt.Sprintf("has %d secrets, the limit is %d", len(all), maxSecrets))
	default:
		d.config.Access.Secret, d.config.Access.OtherSecrets = all[0], all[1:]
	}
}

// credential reads a secret or a token in a list. A null is empty, not the text "null" or "~": a
// template prints it for a missing value, and anybody could guess it.
func (d *document) credential(path string, node *yaml.Node) string {
	text := d.text(path, node)
	if isNull(node) {
		return ""
	}
	return text
}
