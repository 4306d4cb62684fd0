// Package disk has the one call by which the history becomes durable.
package disk

import "os"

// Sync makes a file's contents or a folder's entries durable. Only package disktest replaces it.
var Sync = (*os.File).Sync
