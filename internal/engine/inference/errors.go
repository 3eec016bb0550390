package inference

import "errors"

// ErrIncompatible matches the errors that Incompatible returns.
var ErrIncompatible = errors.New("the input is incompatible with the model")

// Incompatible returns an error with the text of err that also matches ErrIncompatible. It returns nil for nil.
func Incompatible(err error) error {
	if err == nil {
		return nil
	}
	return incompatible{err}
}

type incompatible struct{ error }

func (e incompatible) Unwrap() []error { return []error{e.error, ErrIncompatible} }
