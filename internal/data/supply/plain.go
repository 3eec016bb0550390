package supply

import "context"

// Plain returns the supply of a dataset that has no groups, and skips no sample.
func Plain() Supply { return Supply{Samples: plain{}, Versions: plain{}, Cache: plain{}} }

// PlainBatch returns the batch of such a dataset, which holds nothing.
func PlainBatch() Batch { return plain{} }

type plain struct{}

func (plain) Load(context.Context, []int) ([]Digest, error) { return nil, nil }

func (plain) Representatives(_ context.Context, wanted []int) ([]int, error) { return wanted, nil }
func (plain) Screen(context.Context) (Screening, error)                      { return Screening{}, nil }
func (plain) ReadAhead(int, int) bool                                        { return true }
func (plain) Origins() map[uint64]string                                     { return nil }

func (plain) Require([]uint64)  {}
func (plain) Changed(int) error { return ErrBroken }
func (plain) Reject(int) error  { return ErrBroken }

func (plain) CacheBytes() int64                    { return 0 }
func (plain) BytesFor(int, int, int) int64         { return 0 }
func (plain) Activity() Activity                   { return Activity{} }
func (plain) GiveWay(string, int64) (bool, error)  { return false, nil }
func (plain) BorrowFrom(Lender)                    {}
func (plain) BorrowTestRows(context.Context) error { return nil }
