// Package sample has a test for each way to end.
package sample

import (
	"os"
	"testing"
	"time"
)

func TestPasses(t *testing.T) { t.Log("chatter") }

func TestFails(t *testing.T) {
	t.Run("inner", func(t *testing.T) { t.Error("got 1, want 2") })
}

func TestSkips(t *testing.T) {
	t.Run("inner", func(t *testing.T) {
		t.Log("looking for a device")
		t.Skip("no device")
	})
}

func TestExits(t *testing.T) {
	t.Log("last words")
	os.Exit(3)
}

func TestSlow(t *testing.T) { t.Skip("takes long") }

func TestVanishes(*testing.T) { os.Exit(3) }

func TestHangs(t *testing.T) {
	t.Log("waiting for ever")
	time.Sleep(time.Hour)
}
