// Package bridge gives this module's packages access to an internal value within a public type, without adding an exported name to
// that type. The public type embeds a [Hidden] under an unexported alias, and [Of] returns the value.
package bridge

// Hidden holds a value that only [Of] can reach.
type Hidden[T any] struct{ value T }

func (h *Hidden[T]) get() *T { return &h.value }

// Holder is a pointer to a struct that embeds a Hidden.
type Holder[T any] interface{ get() *T }

// Of returns the hidden value of v.
func Of[T any](v Holder[T]) *T { return v.get() }
