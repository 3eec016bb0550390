package dataset

import (
	"context"
	"reflect"
	"slices"

	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/trait"
)

// kinds has a constructor for each kind of data, which sets its defaults. A kind is a [Spec] with the method descriptor, in the file
// kind_NAME.go. internal/testutil/contract has the rules that all kinds obey.
var kinds = []func() Spec{
	func() Spec { return &MNIST{} },
	func() Spec { return &FashionMNIST{} },
	func() Spec { return &CIFAR10{} },
	func() Spec { return &CIFAR100{} },
	func() Spec { return &Files{Classes: 10} },
	func() Spec { return new(newImageFolder(256, 256)) },
	func() Spec { return &CatsVsDogs{newImageFolder(150, 150)} },
	func() Spec { return new(newTextFolder()) },
	func() Spec { return newIMDb() },
	func() Spec { return newTextCSV() },
	func() Spec { return newPairs() },
	func() Spec { return newTagged() },
	func() Spec { return newCorpus() },
	func() Spec { return &TinyShakespeare{*newCorpus()} },
	func() Spec { return newChats() },
	func() Spec { return newCSV() },
	func() Spec { return &NPZ{X: "x_train", Y: "y_train", Classes: 10, Scale: 1} },
	func() Spec { return &Arrays{} },
	func() Spec { return &Packed{} },
	func() Spec { return &Synthetic{Samples: 1024, TestSamples: 256, Features: 16, Classes: 4, Seed: 1} },
}

// A descriptor is all that other code knows about a kind, bound to one spec. Only open is required: a nil field means that the kind lacks
// that ability.
type descriptor struct {
	trait.Set
	Description // without TestSplit

	// The fields of the spec. A kind with testSplit also has onBroken.
	testSplit          *float64
	onBroken, encoding *string

	// open reads the data of a valid spec.
	open func(context.Context, Env) (train, test Dataset, err error)
	// adopts returns the part of a trained model's preprocessing that open applies, or nil. The result becomes Env.Fitted.
	adopts func(*Preprocessing) *Preprocessing
	// followsLoss reports whether the job's loss decides if a target is a number or a class.
	followsLoss func(numerics int) bool
	mayHoldOut  bool    // see MayHoldOut
	blank       Dataset // see Blank

	// A kind that calls decodeRecords has either rows, or folder and files. other is nil unless the rows are read for an evaluation.
	rows   func(env Env, other *Other) (*source.Table, error)
	folder *Folder
	files  folder.Kind

	// forPath returns a spec for evaluating the model of o on the files at a path, or nil if the kind does not suit the model or the
	// files. job is the spec that the model was trained on, and may be nil.
	forPath func(o *Other, path string, job Spec) Spec
	// openFor reads the data with the preprocessing of the model of o. Without openFor, the samples must fit the model as they are.
	openFor func(ctx context.Context, env Env, o *Other) (train, test Dataset, err error)

	// detect returns nil, nil unless the probed files are of this kind. An error ends the detection.
	detect func(context.Context, *probe) (*Guess, error)
	rank   rank
}

// descriptorOf returns the zero value for nil, and for a type of another package.
func descriptorOf(spec any) descriptor {
	if s, ok := spec.(interface{ descriptor() descriptor }); ok {
		return s.descriptor()
	}
	return descriptor{}
}

func init() { trait.Register(traitsOf) }

// traitsOf implements [trait.Of].
func traitsOf(spec any) trait.Set {
	d := descriptorOf(spec)
	d.Set.TestSplit = d.testSplit
	return d.Set
}

// Kinds returns the kinds that [NewSpec] accepts, in display order.
func Kinds() []string {
	return mapped(kinds, func(newSpec func() Spec) string { return newSpec().Kind() })
}

// NewSpec returns a new Spec of a kind with its default values. It returns false for an unknown kind.
func NewSpec(kind string) (Spec, bool) {
	if i := slices.Index(Kinds(), kind); i >= 0 {
		return kinds[i](), true
	}
	return nil, false
}

// clone returns a shallow copy of a spec.
func clone(spec Spec) Spec { return cloneStruct(reflect.ValueOf(spec)).Interface().(Spec) }

// cloneStruct copies a struct, or the struct that v points to. It also copies embedded structs, since a user's type may embed a spec.
func cloneStruct(v reflect.Value) reflect.Value {
	own := reflect.New(reflect.Indirect(v).Type()).Elem()
	own.Set(reflect.Indirect(v))
	for i := range own.NumField() {
		if f := own.Field(i); own.Type().Field(i).Anonymous && f.CanSet() && reflect.Indirect(f).Kind() == reflect.Struct {
			f.Set(cloneStruct(f))
		}
	}
	if v.Kind() == reflect.Pointer {
		return own.Addr()
	}
	return own
}

// unless returns value, or the zero value if value equals usual, so that [trait.Fields.Add] omits the field.
func unless[T comparable](value, usual T) (result T) {
	if value != usual {
		result = value
	}
	return result
}

// addSplit appends the fields that end the data section of most kinds.
func addSplit(f *trait.Fields, testSplit float64, onBroken string) {
	f.Add("test_split", testSplit, "fraction held out as the test set for dlnode eval")
	f.Add("on_broken", unless(onBroken, "fail"), "some samples are invalid")
}
