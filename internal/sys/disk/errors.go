package disk

import "errors"

// ErrNoSpace reports that data was not written because it exceeds the free space.
var ErrNoSpace = errors.New("not enough disk space")
