package dataset

import (
	"maps"
	"reflect"
	"strings"
	"testing"
)

func TestTheReleasedKindsDescribeThemselves(t *testing.T) {
	const path, split = "some/path", 0.25
	kinds := map[string]struct {
		Description
		mayHoldOut bool
	}{
		"mnist":            {},
		"fashion_mnist":    {},
		"cifar10":          {},
		"cifar100":         {},
		"idx":              {},
		"synthetic":        {},
		"npz":              {Description{Path: path}, false},
		"arrays":           {Description{Path: path}, true},
		"packed":           {Description{Path: path}, true},
		"image_folder":     {Description{Path: path, TestSplit: split}, true},
		"cats_vs_dogs":     {Description{Path: path, TestSplit: split, PathOptional: true}, false},
		"text_folder":      {Description{Path: path, TestSplit: split}, true},
		"imdb":             {Description{Path: path, TestSplit: split, PathOptional: true}, false},
		"corpus":           {Description{Path: path, TestSplit: split}, true},
		"tiny_shakespeare": {Description{Path: path, TestSplit: split, PathOptional: true}, true},
		"csv":              {Description{Path: path, TestSplit: split, Table: true, ByTime: true}, true},
		"text_csv":         {Description{Path: path, TestSplit: split, Table: true, ByTime: true}, true},
		"pairs":            {Description{Path: path, TestSplit: split, Table: true}, true},
		"tagged":           {Description{Path: path, TestSplit: split, Table: true}, true},
		"chats":            {Description{Path: path, TestSplit: split, Table: true}, true},
	}
	for kind, want := range kinds {
		t.Run(kind, func(t *testing.T) {
			withSplit := func(split float64) Spec {
				spec, _ := NewSpec(kind)
				fields := maps.Collect(fieldsOf(spec))
				for name, value := range map[string]any{"path": path, "test_split": split, "split_by_time": "date"} {
					if f, ok := fields[name]; ok {
						f.Set(reflect.ValueOf(value))
					}
				}
				return spec
			}
			spec := withSplit(split)
			if got := Describe(spec); got != want.Description {
				t.Errorf("Describe: got %+v, want %+v", got, want.Description)
			}
			if got := MayHoldOut(spec); got != want.mayHoldOut {
				t.Errorf("MayHoldOut: got %v, want %v", got, want.mayHoldOut)
			}
			if got, want := WithoutTestSplit(spec), withSplit(0); !reflect.DeepEqual(got, want) {
				t.Errorf("WithoutTestSplit: got %#v, want %#v", got, want)
			}
			if !reflect.DeepEqual(spec, withSplit(split)) {
				t.Errorf("WithoutTestSplit has changed its argument to %#v", spec)
			}
		})
	}
}

func TestOtherSpecsHaveNoDescription(t *testing.T) {
	table := &CSV{Table: Table{Path: "table.csv", TestSplit: 0.25}}
	for _, spec := range []Spec{nil, foreign{}, &Other{Spec: table}} {
		if got := Describe(spec); got != (Description{}) {
			t.Errorf("Describe(%T): got %+v", spec, got)
		}
		if got := WithoutTestSplit(spec); got != spec {
			t.Errorf("WithoutTestSplit(%T): got %#v", spec, got)
		}
	}
}

func TestTheErrorForAURLNamesDataPack(t *testing.T) {
	t.Parallel()
	const url = "https://host.invalid/data?token=private"
	table, chats := newCSV(), newChats()
	table.Path, table.Target = url, "label"
	chats.Path, chats.Test = "absent.jsonl", "s3://bucket/test.jsonl"
	for _, spec := range []Spec{table, chats, &NPZ{Path: url, X: "x", Y: "y", Classes: 2, Scale: 1}, &Files{TrainImages: url, TrainLabels: url, Classes: 2}} {
		_, _, err := Open(t.Context(), spec, Env{Dir: t.TempDir(), CacheDir: t.TempDir()})
		if err == nil || !strings.Contains(err.Error(), "dlnode data pack") || strings.Contains(err.Error(), "private") || Missing(err) {
			t.Errorf("%s: %v", spec.Kind(), err)
		}
	}
}

func TestACopyOfATypeThatEmbedsASpecLeavesTheOriginal(t *testing.T) {
	type custom struct{ *CSV }
	inner := newCSV()
	inner.TestSplit = 0.25
	for _, spec := range []Spec{custom{inner}, &custom{inner}} {
		if got := Describe(WithoutTestSplit(spec)).TestSplit; got != 0 || inner.TestSplit != 0.25 {
			t.Errorf("%T: the copy has the test split %v, and the original %v", spec, got, inner.TestSplit)
		}
	}
}
