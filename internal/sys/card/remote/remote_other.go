//go:build !linux

package remote

import (
	"errors"

	"github.com/dlnode/dlnode/internal/sys/card"
)

var errSystem = errors.New("dlnode uses GPUs only on Linux; train on a Linux host")

// List fails, since only Linux has the child.
func List() ([]card.Info, error) { return nil, errSystem }

// Open fails in the same way.
func Open(int) (card.Device, error) { return nil, errSystem }
