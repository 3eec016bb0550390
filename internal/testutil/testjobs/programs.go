package testjobs

// A Program is a named job with a tensor program. One that is Fed trains on its [Traced.TensorFeed].
type Program struct {
	Name string // without spaces, for the names of tests and records
	Traced
}

// Programs returns a job for each way to sum the terms of a program. A program has no rounds.
func Programs() []Program {
	const (
		fourBits  = "sync: {local_steps: 1}"
		eightBits = "sync: {local_steps: 1, bits: 8}"

		// The gradient has several blocks of the quantization, and ends within one.
		some = 23
		// An exchange of so many values is summed, and not gathered.
		many = 5000
	)
	all := []Program{
		{"divided", Traced{}},
		{"divided-coupled", Traced{Coupled: true}},
		{"divided-large", Traced{Coupled: true, Features: many}},
		{"divided-fed", Traced{Coupled: true, Fed: true}},
		{"pooled", Traced{Pooled: 3, Features: some}},
		{"pooled-4-bits", Traced{Pooled: 3, Features: some, More: fourBits}},
		{"pooled-8-bits", Traced{Pooled: 3, Features: some, More: eightBits}},
		{"pooled-coupled", Traced{Pooled: 2, Coupled: true, Features: some}},
		{"pooled-large-4-bits", Traced{Pooled: 3, Coupled: true, Features: many, More: fourBits}},
		{"pooled-fed", Traced{Pooled: 3, Coupled: true, Fed: true}},
		{"pooled-fed-8-bits", Traced{Pooled: 4, Fed: true, Features: some, More: eightBits}},
	}
	for i := range all {
		p := &all[i]
		p.Name, p.Epochs, p.More = "program-"+p.Name, 3, "numerics: 14\n"+p.More
	}
	return all
}
