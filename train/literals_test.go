package train_test

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

var literalSeeds = flag.Uint64("literals", 1000, "the number of random jobs")

// literals builds struct literals in which random fields are omitted, usual, unusual or invalid.
type literals struct {
	*rand.Rand
	nonfinite map[string]bool // the fields of scale layers that got a NaN or an infinity
}

func pick[T any](r literals, from ...T) T { return from[r.IntN(len(from))] }

// section returns a literal of a random kind. Custom kinds other than scale depend on which tests have run.
func (r literals) section(family job.Family, depth int) job.Section {
	kinds := slices.DeleteFunc(family.Kinds(), func(kind string) bool { return kind == "gate" || kind == "signs" })
	s, _ := family.New(pick(r, kinds...))
	for _, f := range literalFields(reflect.ValueOf(s).Elem()) {
		if !f.IsZero() || s.Validate() == nil {
			continue
		}
		before := strings.Count(s.Validate().Error(), "\n")
		r.set(f, depth) // it may be required
		if err := s.Validate(); err != nil && strings.Count(err.Error(), "\n") >= before {
			f.SetZero()
		}
	}
	r.vary(reflect.ValueOf(s).Elem(), depth)
	if custom, ok := s.(*scale); ok {
		for name, x := range map[string]*float64{"Factor": new(float64(custom.Factor)), "Limit": custom.Limit} {
			if x != nil && (math.IsNaN(*x) || math.IsInf(*x, 0)) {
				r.nonfinite[name] = true
			}
		}
	}
	return s
}

// smallEmbedding matches the error for an input_dim that is too small for the IDs of points. Only training reads them.
var smallEmbedding = regexp.MustCompile(`is [12], but .* embedding has input_dim [12]\b`)

func literalFields(v reflect.Value) (all []reflect.Value) {
	for _, f := range reflect.VisibleFields(v.Type()) {
		if f.IsExported() && !f.Anonymous {
			all = append(all, v.FieldByIndex(f.Index))
		}
	}
	return all
}

// vary omits a quarter of the fields of a struct, and gives random values to a few.
func (r literals) vary(v reflect.Value, depth int) {
	for _, f := range literalFields(v) {
		switch n := r.IntN(16); {
		case n < 4:
			f.SetZero()
		case n == 4:
			r.set(f, depth)
		}
	}
}

func (r literals) set(v reflect.Value, depth int) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int:
		v.SetInt(pick[int64](r, 1, 2, 2, 2, 3, 4, 4, -1))
	case reflect.Uint64:
		v.SetUint(r.Uint64N(4))
	case reflect.Float32, reflect.Float64:
		v.SetFloat(pick(r, 0.1, 0.25, 0.5, 0.5, 1, 2, -1, math.NaN(), math.Inf(1)))
	case reflect.String:
		v.SetString(pick(r, "relu", "same", "ones", "cosine", "loss", "acc", "max", "skip", "int8", "dense", "a b"))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		r.set(v.Elem(), depth)
	case reflect.Struct:
		r.vary(v, depth)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), r.IntN(3), 2))
		fallthrough
	case reflect.Array:
		for i := range v.Len() {
			r.set(v.Index(i), depth)
		}
	case reflect.Interface:
		if depth < 2 {
			v.Set(reflect.ValueOf(r.section(job.Standard().Layers, depth+1)))
		}
	}
}

func (r literals) job() *job.Job {
	j := pick(r, job.Default(), &job.Job{})
	r.vary(reflect.ValueOf(j).Elem(), 0)
	j.Data = nil
	j.Weights = nil // it would need a file
	j.Numerics = pick(r, 0, train.Numerics)
	j.Model = classifier(r.section(job.Standard().Layers, 0)).Model
	j.Loss = pick(r, "sparse_categorical_crossentropy", "categorical_crossentropy")
	j.Optimizer = pick(r, nil, r.section(job.Standard().Optimizers, 0))
	if r.IntN(2) == 0 {
		j.Validation = &job.Validation{}
	}
	return j
}

func TestARandomLiteralIsRejectedByFieldOrSurvivesSaving(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	data := []*dataset.Memory{points(4), points(4, 4), points(4, 4, 3)}
	var trained uint64
	try := func(seed uint64) {
		defer failOnPanic(t, fmt.Sprint("seed ", seed))
		r := literals{rand.New(rand.NewPCG(seed, 0)), map[string]bool{}}
		task, err := train.NewTask(r.job(), pick(r, data...), nil)
		if e, ok := errors.AsType[*job.Error](err); ok && e.Field != "" {
			return
		}
		for name := range r.nonfinite {
			if err == nil && strings.Contains(fmt.Sprint(task.Warnings()), name+" cannot be saved") {
				return // a field of a custom layer is named but not rejected
			}
		}
		if err == nil {
			trained++
			err = fitAndReload(t.Context(), task)
		}
		if err != nil && !smallEmbedding.MatchString(err.Error()) {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
	for seed := range *literalSeeds {
		try(seed)
	}
	t.Logf("%d of %d jobs have trained", trained, *literalSeeds)
	if trained < *literalSeeds/20 {
		t.Error("too few jobs are valid")
	}
}
