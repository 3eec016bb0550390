package arch

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
)

// Sets of folders that several layers import.
const (
	bottom      = "internal/sys internal/rundir internal/compute internal/format "
	middleLayer = bottom + "cluster allreduce shard nn optim checkpoint dataset internal/net internal/data "
	belowEngine = middleLayer + "job internal/recipe internal/interop internal/family tune train/report "
	belowTrain  = belowEngine + "internal/engine internal/run internal/node "
)

// layers lists the folders from the bottom up, each with the other folders that it may import; tests may import more. A folder
// includes all packages below it that have no line of their own.
var layers = map[string]string{
	"internal/sys":     "",
	"internal/rundir":  "internal/sys",
	"internal/compute": "internal/sys",
	"internal/format":  "internal/sys internal/rundir internal/compute",

	// The middle layer. Its public packages don't import each other; net and data hold their internal parts.
	"cluster":       bottom + "internal/net",
	"allreduce":     bottom + "internal/net",
	"shard":         bottom,
	"nn":            bottom,
	"optim":         bottom,
	"checkpoint":    bottom,
	"dataset":       bottom + "internal/data",
	"internal/net":  bottom + "allreduce checkpoint",
	"internal/data": bottom + "dataset",

	"job":             bottom + "nn optim dataset internal/data/picture",
	"internal/recipe": bottom + "nn dataset job internal/data",
	"internal/interop": bottom + "nn checkpoint dataset job internal/recipe internal/family " +
		"internal/data/column internal/data/hub internal/data/picture internal/data/tabular",
	"internal/family": bottom + "nn checkpoint dataset job internal/recipe internal/interop/weights internal/data",
	"tune":            bottom + "nn job",
	"gonumblas":       bottom,
	".":               "", // the overview
	"examples":        "",
	"deploy/k8s":      "",

	"train/report":      bottom + "checkpoint",
	"internal/engine":   belowEngine,
	"internal/run":      belowEngine + "internal/engine",
	"internal/node":     belowEngine + "internal/engine internal/run",
	"internal/draft":    belowEngine + "internal/engine internal/run examples",
	"internal/evaluate": belowEngine + "internal/engine internal/run",

	"infer":            belowEngine + "internal/engine internal/run internal/evaluate",
	"train":            belowTrain,
	"observe":          belowTrain + "train infer",
	"internal/observe": belowTrain + "train infer observe",
	"internal/launch":  belowTrain + "train observe internal/observe internal/draft internal/evaluate deploy/k8s",
	"tune/search":      belowTrain + "train internal/launch",
	"cmd":              belowTrain + "train infer observe internal/observe internal/launch internal/evaluate internal/draft tune/search examples",

	// What tests the product. No layer imports these, except the brake.
	"internal/testutil": belowTrain + "train",
	"internal/tests":    belowTrain + "train internal/testutil",
}

// brake is the one test helper in the product: only test builds can switch it on.
const brake = "internal/testutil/brake"

// backEnds lists the folders that know a kind of processor.
// The engine knows only package device; its tests may use these.
var backEnds = []string{"internal/compute/device/gpu", "internal/compute/ptx", "internal/sys/card"}

// middle lists the packages of the middle layer, which may not import each other, not even in tests.
var middle = []string{"cluster", "allreduce", "shard", "nn", "optim", "checkpoint", "dataset"}

// libraries lists where each outside library may be imported: a pattern of files, or a directory with all below it.
var libraries = map[string][]string{
	"github.com/cespare/xxhash/v2":     {"internal/data/record/", "internal/data/column/id.go", "internal/node/outbox/"},
	"github.com/ebitengine/purego":     {"internal/sys/card/cuda/"},
	"github.com/gofrs/flock":           {"internal/sys/files/"},
	"github.com/hashicorp/memberlist":  {"cluster/gossip*.go"},
	"google.golang.org/grpc":           {"allreduce/rpc/", "internal/net/"},
	"google.golang.org/protobuf":       {"allreduce/rpc/", "internal/interop/", "observe/tensorboard/", "internal/net/", "internal/format/"},
	"github.com/spf13/cobra":           {"cmd/dlnode/"},
	"github.com/spf13/pflag":           {"cmd/dlnode/"},
	"golang.org/x/term":                {"internal/launch/ui/", "cmd/dlnode/"},
	"github.com/zeebo/blake3":          {"internal/data/batches/"},
	"go.yaml.in/yaml/v3":               {"job/", "tune/", "internal/draft/settings.go", "internal/draft/continued.go", "internal/launch/dispatch/manifests.go"},
	"golang.org/x/sys":                 {"internal/testutil/rig/", "internal/compute/kernel/", "internal/data/pixel/", "cmd/dlnode/*_test.go", "internal/sys/"},
	"gonum.org/v1/plot":                {"internal/launch/chart/"},
	"codeberg.org/go-fonts/liberation": {"internal/launch/chart/"},
	"golang.org/x/image":               {"internal/launch/chart/", "internal/data/picture/"},
	"golang.org/x/text":                {"dataset/", "internal/data/", "internal/format/charset/", "internal/format/unicode15/"},
	"github.com/bep/imagemeta":         {"internal/data/picture/"},
	"golang.org/x/sync": {"dataset/", "internal/interop/transformers/", "cmd/dlnode/", "internal/data/",
		"internal/engine/", "internal/launch/", "infer/", "internal/compute/device/gpu/", "internal/testutil/gpubench/"},
	"gonum.org/v1/gonum": {"gonumblas/", "internal/compute/confidence/", "internal/recipe/similarity.go",
		"cmd/dlnode/internal/bench/", "internal/testutil/gpubench/"},
	"github.com/klauspost/compress": {"internal/net/packing/", "internal/node/pull/", "internal/data/compressed/",
		"internal/data/table/parquet_codecs.go"},
	"github.com/andybalholm/brotli":  {"internal/data/table/parquet_codecs.go"},
	"github.com/pierrec/lz4/v4":      {"internal/data/table/parquet_codecs.go"},
	"github.com/minio/minio-go/v7":   {"internal/net/bucket/"},
	"github.com/aws/aws-sdk-go-v2":   {"internal/net/bucket/"},
	"github.com/mitsuhiko/minijinja": {"internal/data/chat/"},
	"github.com/parquet-go/jsonlite": {"internal/data/table/json.go", "internal/data/table/parquet*.go"},
	"github.com/parquet-go/parquet-go": {"internal/data/table/parquet*.go", "internal/data/parquetout/",
		"internal/testutil/parquetfile/"},
	"github.com/pbnjay/memory":    {"internal/sys/memlimit/"},
	"github.com/prometheus":       {"internal/observe/metrics/"},
	"github.com/xuri/excelize/v2": {"internal/data/table/workbook*.go"},
}

// testLibraries may be imported by any test.
var testLibraries = []string{
	"github.com/google/go-cmp", "github.com/google/jsonschema-go", "github.com/rogpeppe/go-internal",
	"go.uber.org/goleak", "golang.org/x/text", "golang.org/x/tools", "gonum.org/v1/gonum", "pgregory.net/rapid",
}

// pure lists the pure packages, and the pure files of packages that have others.
var pure = []string{
	"internal/compute/rng/", "internal/compute/fmath/", "internal/compute/kernel/", "internal/compute/delta/", "internal/format/field/", "internal/node/speedup/", "internal/node/joining/",
	"internal/compute/program/", "internal/compute/crc/", "internal/compute/ptx/*.go",
	"internal/compute/device/graph.go", "internal/compute/device/sum.go", "internal/engine/traced/graph*.go",
	"internal/net/view/", "allreduce/*.go", "allreduce/exact/", "internal/net/packing/", "shard/", "nn/", "optim/", "tune/*.go", "dataset/augment/",
	"internal/data/jpeg/", "internal/data/pixel/",
	"checkpoint/snapshot.go", "checkpoint/manifest.go", "checkpoint/blob.go", "checkpoint/policy.go",
	"internal/format/tensorfile/", "internal/format/safetensors/", "internal/format/ndarray/", "internal/net/wire/",
	"internal/node/replica/", "internal/node/adoption/",
	"internal/engine/step/task.go", "internal/engine/step/identity.go", "internal/engine/step/state.go", "internal/engine/step/checksums.go",
	"internal/engine/step/snapshot.go", "internal/engine/step/attempt.go", "internal/engine/step/header.go", "internal/engine/step/judge.go",
	"internal/engine/step/commit.go", "internal/engine/step/callbacks.go", "internal/engine/step/metrics.go",
	"internal/engine/catchup/", "internal/engine/task/task.go", "internal/engine/tensors/",
	"internal/launch/steer/", "internal/launch/supervise/machine.go", "internal/sys/desktop/demand.go",
}

// exemptFromPurity lists the files of pure packages that take calls of other goroutines.
var exemptFromPurity = map[string]bool{"internal/node/replica/finals.go": true}

// impure lists the packages that pure ones may not import, with all below them.
var impure = []string{
	"net", "os", "io/fs", "io/ioutil", "syscall", "runtime", "plugin", "embed",
	"sync", "context", "math/rand", "crypto/rand", "log", "testing",
}

// exactMath lists the functions of package math that pure packages may call: their results are exact or correctly rounded
// on every CPU. The others have assembly on some; internal/compute/fmath has functions to use instead.
var exactMath = strings.Fields(`
	Abs Ceil Copysign Float32bits Float32frombits Float64bits Float64frombits Floor Frexp Inf IsInf IsNaN
	Ldexp NaN Round RoundToEven Signbit Sqrt Trunc`)

// timeless lists the names of package time that pure packages may use: values, no clock.
var timeless = strings.Fields(`
	Duration Time Nanosecond Microsecond Millisecond Second Minute Hour Unix UnixMilli`)

// layerOf returns the folder of layers that a package is in, "" if there is none.
func layerOf(dir string) (layer string) {
	for folder := range layers {
		if within(dir, folder) && len(folder) > len(layer) {
			layer = folder
		}
	}
	return layer
}

// importProblems checks a file against the layers.
func importProblems(s source) (bad []string) {
	layer := layerOf(s.dir())
	if layer == "" {
		return []string{s.at(s.file.Package, "package %s is in no layer", s.dir())}
	}
	allowed := append(strings.Fields(layers[layer]), layer, brake)
	s.imports(func(pos token.Pos, path string) {
		target, ours := strings.CutPrefix(path, module+"/")
		switch {
		case !ours:
		case bothInMiddle(s.dir(), target):
			bad = append(bad, s.at(pos, "%s and %s may not import each other", top(s.dir()), top(target)))
		case !s.test && layer == "internal/engine" && isBackEnd(target):
			bad = append(bad, s.at(pos, "the engine may not import the back end %s; use package device", target))
		case !s.test && !slices.Contains(allowed, target) && !slices.Contains(allowed, layerOf(target)):
			bad = append(bad, s.at(pos, "%s may not import %s", s.dir(), target))
		}
	})
	return bad
}

func isBackEnd(dir string) bool {
	return slices.ContainsFunc(backEnds, func(folder string) bool { return within(dir, folder) })
}

// withoutLibraries lists packages with the libraries that they must not link, by however many imports.
var withoutLibraries = map[string][]string{
	"internal/net/view":     networkLibraries,
	"infer":                 networkLibraries,
	"internal/engine/step":  networkLibraries,
	"cmd/dlnode":            {"github.com/ebitengine/purego"}, // it would make the program dynamic
	"train":                 {"github.com/ebitengine/purego", "github.com/minio", "github.com/aws"},
	"internal/node/replica": networkLibraries,
}

var networkLibraries = []string{"google.golang.org/grpc", "github.com/hashicorp/memberlist", "github.com/minio", "github.com/aws"}

// linkProblems returns each chain of imports by which a package links one of some libraries.
func linkProblems(all []source, dir string, libraries []string) (bad []string) {
	seen := map[string]bool{dir: true}
	var visit func(dir, chain string)
	visit = func(dir, chain string) {
		for _, s := range all {
			if s.test || s.dir() != dir {
				continue
			}
			s.imports(func(pos token.Pos, path string) {
				if target, ours := strings.CutPrefix(path, module+"/"); ours && !seen[target] {
					seen[target] = true
					visit(target, chain+" -> "+target)
				} else if slices.ContainsFunc(libraries, func(l string) bool { return within(path, l) }) {
					bad = append(bad, s.at(pos, "%s links %s", chain, path))
				}
			})
		}
	}
	visit(dir, dir)
	return bad
}

// top returns the first element of a path.
func top(dir string) string {
	first, _, _ := strings.Cut(dir, "/")
	return first
}

func bothInMiddle(from, to string) bool {
	return top(from) != top(to) && slices.Contains(middle, top(from)) && slices.Contains(middle, top(to))
}

// libraryProblems checks the outside libraries that a file imports.
func libraryProblems(s source) (bad []string) {
	s.imports(func(pos token.Pos, path string) {
		if !strings.Contains(top(path), ".") || within(path, module) {
			return
		}
		if s.test && slices.ContainsFunc(testLibraries, func(l string) bool { return within(path, l) }) {
			return
		}
		for library, files := range libraries {
			if within(path, library) && matchAny(files, s.path) {
				return
			}
		}
		bad = append(bad, s.at(pos, "%s may not be imported here", path))
	})
	return bad
}

// within reports whether an import path is root or below it.
func within(path, root string) bool { return path == root || strings.HasPrefix(path, root+"/") }

// purityProblems checks a file of a pure package.
func purityProblems(s source) (bad []string) {
	add := func(pos token.Pos, format string, args ...any) {
		bad = append(bad, s.at(pos, format, args...))
	}
	s.imports(func(pos token.Pos, path string) {
		if slices.ContainsFunc(impure, func(w string) bool { return within(path, w) }) {
			add(pos, "a pure package imports %s", path)
		}
	})
	s.uses("time", func(pos token.Pos, name string) {
		if !slices.Contains(timeless, name) {
			add(pos, "a pure package uses time.%s", name)
		}
	})
	s.uses("math", func(pos token.Pos, name string) {
		if !exactlyRounded(s, name) {
			add(pos, "a pure package uses math.%s", name)
		}
	})
	ast.Inspect(s.file, func(n ast.Node) bool {
		switch n.(type) {
		case *ast.GoStmt:
			add(n.Pos(), "a pure package starts a goroutine")
		case *ast.ChanType, *ast.SelectStmt:
			add(n.Pos(), "a pure package uses a channel")
		}
		return true
	})
	return bad
}

// exactlyRounded reports whether math.name has the same bits on every CPU: a constant, recognised by its name, or a
// function of exactMath.
func exactlyRounded(s source, name string) bool {
	constant := strings.HasPrefix(name, "Max") && name != "Max" || strings.HasPrefix(name, "Min") && name != "Min" ||
		slices.Contains([]string{"Pi", "E", "Ln2", "Ln10", "Sqrt2", "SmallestNonzeroFloat32", "SmallestNonzeroFloat64"}, name)
	return constant || slices.Contains(exactMath, name) || name == "FMA" && s.dir() == "internal/compute/fmath"
}

// hubSettings reads the HF_* variables, which apply to every program that uses the Hugging Face cache.
const hubSettings = "internal/data/hub/settings.go"

// testSettings lists the packages that read the variables which configure tests.
var testSettings = []string{"internal/testutil/longtest", "internal/testutil/realdata"}

// processProblems checks that only the command ends the process or reads the environment.
func processProblems(s source) (bad []string) {
	isCommand := top(s.path) == "cmd" || s.path == "internal/testutil/gpubench/main.go"
	if s.test || isCommand || slices.Contains(testSettings, s.dir()) {
		return nil
	}
	never := map[string][]string{
		"os":      {"Exit", "Getenv", "LookupEnv", "Environ", "Setenv", "ExpandEnv", "Args"},
		"log":     {"Fatal", "Fatalf", "Fatalln"},
		"syscall": {"Exit", "Getenv", "Environ"},
	}
	for pkg, names := range never {
		s.uses(pkg, func(pos token.Pos, name string) {
			if slices.Contains(names, name) && (s.path != hubSettings || name != "Getenv") {
				bad = append(bad, s.at(pos, "only the command uses %s.%s", pkg, name))
			}
		})
	}
	return bad
}
