package arch

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
)

// The packages that any other may import.
const leaves = "internal/rng internal/fmath internal/kernel internal/pages internal/field internal/numerics"

// imports lists the packages of this module that each package may import, tests excepted. A new package needs a line.
var imports = map[string]string{
	"internal/rng":      "",
	"internal/fmath":    "",
	"internal/kernel":   "internal/fmath internal/rng",
	"internal/team":     "internal/cputime internal/kernel",
	"internal/arch":     "",
	"internal/field":    "",
	"internal/numerics": "",
	"internal/cputime":  "",
	"internal/files":    "",
	"internal/memlimit": "",
	"internal/rundir":   "",
	"internal/pages":    "", // allocates memory, so that pure packages need not import the system

	// Who may connect to a node, and what callers cost that may not.
	"internal/mutualtls": "",
	"internal/strangers": "",

	// Functions in float64 that tests compare with.
	"internal/formula": "",

	// Other modes of the floating-point unit, for tests.
	"internal/fpmode": "",

	// Long tests are skipped by default.
	"internal/longtest": "",
	"internal/testlog":  "",

	// Keeps a run from ending before a test is done with it.
	"internal/brake": "",

	// Job files that tests of several packages train.
	"internal/testjobs": "internal/numerics dataset job nn optim",

	// What released versions offered.
	"internal/release": "",

	// Real processes, started and checked by e2e and chaos.
	"internal/proc": "train",
	"chaos":         "checkpoint internal/proc train",

	// The kernels for other programs.
	"gonumblas": "internal/kernel allreduce/packing",

	// The live page, and runs that never took place, to look at it.
	"observe/web/page":              "",
	"observe/web/page/sample":       "observe train",
	"observe/web/page/sample/serve": "observe observe/web/page observe/web/page/sample",

	// The middle layer: none of these imports another.
	"cluster":                       "cluster/view internal/strangers",
	"cluster/view":                  "",
	"allreduce":                     "internal/kernel allreduce/packing",
	"allreduce/exact":               leaves,
	"allreduce/packing":             "internal/kernel",
	"allreduce/rpc":                 "allreduce allreduce/packing allreduce/rpc/internal/nodepb internal/strangers",
	"allreduce/rpc/internal/nodepb": "",
	"shard":                         leaves,
	"nn":                            leaves,
	"optim":                         leaves,
	"dataset":                       leaves + " internal/files internal/memlimit dataset/archive dataset/charset dataset/column dataset/pack dataset/picture dataset/table dataset/text dataset/tokenizer",
	"dataset/archive":               "",
	"dataset/column":                "",
	"dataset/augment":               "internal/rng internal/fmath internal/field",
	"dataset/charset":               "",
	"dataset/pack":                  "internal/files",
	"dataset/picture":               "internal/field dataset/picture/jpeg dataset/picture/pixel",
	"dataset/picture/jpeg":          "dataset/picture/pixel",
	"dataset/picture/pixel":         "",
	"dataset/table":                 "dataset/archive dataset/charset dataset/column",
	"dataset/text":                  "dataset/charset dataset/tokenizer internal/field",
	"dataset/tokenizer":             "internal/field",
	"checkpoint":                    "internal/files checkpoint/safetensors",
	"checkpoint/safetensors":        "internal/pages",
	"checkpoint/memfs":              "checkpoint",
	"checkpoint/mirror":             "checkpoint",
	"internal/bucket":               "checkpoint/mirror",
	"internal/bucket/fakes3":        "",
	"internal/bucket/s3test":        "",

	// The job file: each section is parsed into a type of the package that implements it.
	"job": "internal/field internal/numerics nn optim dataset dataset/augment dataset/charset",

	// Models and weights of other programs.
	"exchange/internal/onnxpb":  "",
	"exchange/internal/jobtext": "nn",
	"exchange/weights":          "checkpoint/safetensors",
	"exchange/weights/fit":      "internal/field exchange/weights nn",
	"exchange/transformers":     "exchange/internal/jobtext internal/field dataset/tokenizer exchange/weights exchange/weights/fit nn",
	"exchange/onnx":             "exchange/internal/jobtext exchange/internal/onnxpb internal/field internal/fmath internal/kernel internal/numerics checkpoint checkpoint/safetensors dataset job nn",

	// A search for good hyper-parameters, as values.
	"tune": "internal/field internal/fmath internal/rng job nn",

	// Event files of what a node reports.
	"observe/tensorboard": "train",

	// The training loop, and the command above it, which no package imports.
	"internal/step":    leaves + " internal/team allreduce allreduce/exact allreduce/packing checkpoint cluster/view dataset dataset/augment job nn optim shard exchange/weights exchange/weights/fit",
	"internal/journal": "internal/step",
	"internal/speedup": "shard",
	"internal/replica": leaves + " internal/speedup internal/step allreduce allreduce/rpc checkpoint cluster/view job shard",
	"internal/pull":    "allreduce/rpc checkpoint",
	"internal/agent":   leaves + " internal/brake internal/cputime internal/mutualtls internal/pull internal/rundir internal/speedup internal/step internal/replica internal/journal allreduce allreduce/rpc checkpoint checkpoint/mirror cluster cluster/view dataset job shard",
	"train":            "internal/speedup internal/step internal/replica internal/journal internal/agent checkpoint dataset job",
	"observe":          "internal/journal train",
	"observe/web":      "internal/files internal/strangers nn observe train",
	"observe/metrics":  "train",
	"observe/samples":  "internal/files dataset dataset/column observe train",
	"train/traintest":  "internal/kernel cluster dataset job train",
	"cmd/dlnode": "internal/agent internal/brake internal/bucket internal/cputime internal/files internal/kernel internal/memlimit internal/mutualtls internal/pull internal/rundir internal/step allreduce/rpc checkpoint checkpoint/mirror cluster dataset dataset/charset dataset/augment dataset/tokenizer examples exchange/onnx exchange/transformers exchange/weights exchange/weights/fit job observe observe/metrics observe/samples observe/web observe/web/page train tune" +
		" cmd/dlnode/internal/bench cmd/dlnode/internal/chart cmd/dlnode/internal/draft cmd/dlnode/internal/fleet cmd/dlnode/internal/interrupt" +
		" cmd/dlnode/internal/runlog cmd/dlnode/internal/supervise cmd/dlnode/internal/tuner cmd/dlnode/internal/ui observe/tensorboard",
	"cmd/dlnode/internal/bench":     "internal/cputime internal/mutualtls internal/step allreduce allreduce/rpc cmd/dlnode/internal/fleet cmd/dlnode/internal/supervise train",
	"cmd/dlnode/internal/chart":     "internal/files observe tune",
	"cmd/dlnode/internal/draft":     "dataset job",
	"cmd/dlnode/internal/fleet":     "internal/files internal/journal cmd/dlnode/internal/supervise cmd/dlnode/internal/ui train",
	"cmd/dlnode/internal/runlog":    "cmd/dlnode/internal/ui internal/journal internal/step train",
	"cmd/dlnode/internal/interrupt": "",
	"cmd/dlnode/internal/supervise": "cmd/dlnode/internal/interrupt",
	"cmd/dlnode/internal/tuner":     "internal/files cluster cluster/view cmd/dlnode/internal/fleet cmd/dlnode/internal/supervise cmd/dlnode/internal/ui job observe/tensorboard train tune",
	"cmd/dlnode/internal/ui":        "",
	"examples":                      "",
	"deploy/k8s":                    "",
	"e2e":                           "",

	// The simulator runs whole clusters of nodes; no package imports it.
	"sim": "internal/kernel internal/numerics allreduce allreduce/exact allreduce/rpc checkpoint checkpoint/memfs cluster/view dataset internal/replica internal/step job nn optim shard",
}

// middle lists the packages of the middle layer, which may not import each other, not even in tests.
var middle = []string{"cluster", "allreduce", "shard", "nn", "optim", "checkpoint", "dataset"}

// libraries lists where each outside library may be imported: a pattern of files, or a directory with all below it.
var libraries = map[string][]string{
	"github.com/gofrs/flock":           {"internal/rundir/"},
	"github.com/hashicorp/memberlist":  {"cluster/gossip*.go"},
	"google.golang.org/grpc":           {"allreduce/rpc/"},
	"google.golang.org/protobuf":       {"allreduce/rpc/", "exchange/", "observe/tensorboard/"},
	"github.com/spf13/cobra":           {"cmd/dlnode/"},
	"github.com/spf13/pflag":           {"cmd/dlnode/"},
	"golang.org/x/term":                {"cmd/dlnode/internal/ui/", "cmd/dlnode/"},
	"go.yaml.in/yaml/v3":               {"job/", "tune/"},
	"golang.org/x/sys":                 {"allreduce/rpc/", "chaos/", "internal/kernel/", "dataset/pack/", "dataset/picture/pixel/", "cmd/dlnode/"},
	"gonum.org/v1/gonum":               {"gonumblas/"},
	"gonum.org/v1/plot":                {"cmd/dlnode/internal/chart/"},
	"golang.org/x/image":               {"cmd/dlnode/internal/chart/", "dataset/picture/"},
	"golang.org/x/text":                {"dataset/"},
	"github.com/bep/imagemeta":         {"dataset/picture/"},
	"golang.org/x/sync":                {"dataset/", "exchange/transformers/", "internal/step/", "cmd/dlnode/"},
	"github.com/klauspost/compress":    {"allreduce/packing/"},
	"github.com/minio/minio-go/v7":     {"internal/bucket/"},
	"gopkg.in/ini.v1":                  {"internal/bucket/"},
	"github.com/parquet-go/parquet-go": {"dataset/table/parquet*.go"},
	"github.com/prometheus":            {"observe/metrics/"},
	"github.com/xuri/excelize/v2":      {"dataset/table/workbook*.go"},
}

// testLibraries may be imported by any test.
var testLibraries = []string{
	"github.com/google/go-cmp", "github.com/google/jsonschema-go", "github.com/rogpeppe/go-internal",
	"go.uber.org/goleak", "golang.org/x/tools", "gonum.org/v1/gonum", "pgregory.net/rapid",
}

// pure lists the pure packages, and the pure files of packages that have others.
var pure = []string{
	"internal/rng/", "internal/fmath/", "internal/kernel/", "internal/field/", "internal/speedup/",
	"cluster/view/", "allreduce/*.go", "allreduce/exact/", "allreduce/packing/", "shard/", "nn/", "optim/", "tune/", "dataset/augment/",
	"dataset/picture/jpeg/", "dataset/picture/pixel/",
	"checkpoint/snapshot.go", "checkpoint/manifest.go", "checkpoint/blob.go", "checkpoint/policy.go",
	"checkpoint/safetensors/",
	"internal/replica/[^f]*.go", // finals.go takes calls of other goroutines
	"internal/step/task.go", "internal/step/identity.go", "internal/step/state.go", "internal/step/checksums.go",
	"internal/step/snapshot.go", "internal/step/attempt.go", "internal/step/header.go", "internal/step/judge.go",
	"internal/step/commit.go", "internal/step/callbacks.go", "internal/step/metrics.go", "internal/step/item.go",
	"internal/step/logentry.go",
	"cmd/dlnode/internal/supervise/machine.go",
}

// impure lists the packages that pure ones may not import, with all below them.
var impure = []string{
	"net", "os", "io/fs", "io/ioutil", "syscall", "runtime", "plugin", "embed",
	"sync", "context", "math/rand", "crypto/rand", "log", "testing",
}

// exactMath lists the functions of package math that pure packages may call: their results are exact or correctly rounded
// on every CPU. The others have assembly on some; internal/fmath has functions to use instead.
var exactMath = strings.Fields(`
	Abs Ceil Copysign Float32bits Float32frombits Float64bits Float64frombits Floor Frexp Inf IsInf IsNaN
	Ldexp NaN Round RoundToEven Signbit Sqrt Trunc`)

// timeless lists the names of package time that pure packages may use: values, no clock.
var timeless = strings.Fields(`
	Duration Time Nanosecond Microsecond Millisecond Second Minute Hour Unix UnixMilli`)

// importProblems checks a file against the table of imports.
func importProblems(s source) (bad []string) {
	allowed, known := imports[s.dir()]
	if !known {
		return []string{s.at(s.file.Package, "package %s has no line in the table of imports", s.dir())}
	}
	s.imports(func(pos token.Pos, path string) {
		target, ours := strings.CutPrefix(path, module+"/")
		switch {
		case !ours:
		case bothInMiddle(s.dir(), target):
			bad = append(bad, s.at(pos, "%s and %s may not import each other", top(s.dir()), top(target)))
		case !s.test && !slices.Contains(strings.Fields(allowed), target):
			bad = append(bad, s.at(pos, "%s may not import %s", s.dir(), target))
		}
	})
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
	return constant || slices.Contains(exactMath, name) || name == "FMA" && s.dir() == "internal/fmath"
}

// processProblems checks that only the command ends the process or reads the environment.
func processProblems(s source) (bad []string) {
	if s.test || top(s.path) == "cmd" || s.dir() == "internal/longtest" {
		return nil
	}
	never := map[string][]string{
		"os":      {"Exit", "Getenv", "LookupEnv", "Environ", "Setenv", "ExpandEnv", "Args"},
		"log":     {"Fatal", "Fatalf", "Fatalln"},
		"syscall": {"Exit", "Getenv", "Environ"},
	}
	for pkg, names := range never {
		s.uses(pkg, func(pos token.Pos, name string) {
			if slices.Contains(names, name) {
				bad = append(bad, s.at(pos, "only the command uses %s.%s", pkg, name))
			}
		})
	}
	return bad
}
