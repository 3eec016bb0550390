package arch

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
)

// The packages that any other may import.
const leaves = "internal/compute/rng internal/compute/fmath internal/compute/kernel internal/compute/pages internal/format/field internal/compute/numerics"

// imports lists the packages of this module that each package may import, tests excepted. A new package needs a line.
var imports = map[string]string{
	"internal/compute/rng":      "",
	"internal/compute/fmath":    "",
	"internal/compute/kernel":   "internal/compute/fmath internal/compute/rng",
	"internal/compute/team":     "internal/sys/cputime internal/compute/kernel",
	"internal/testutil/arch":    "",
	"internal/format/field":     "",
	"internal/compute/numerics": "",
	"internal/sys/cputime":      "",
	"internal/sys/files":        "",
	"internal/sys/memlimit":     "",
	"internal/node/rundir":      "",
	"internal/compute/pages":    "", // allocates memory, so that pure packages need not import the system

	// Who may connect to a node, and what callers cost that may not.
	"internal/net/mutualtls": "",
	"internal/net/strangers": "",

	// Functions in float64 that tests compare with.
	"internal/testutil/formula": "",

	// Other modes of the floating-point unit, for tests.
	"internal/testutil/fpmode": "",

	// Long tests are skipped by default.
	"internal/testutil/longtest": "",
	"internal/testutil/testlog":  "",

	// Keeps a run from ending before a test is done with it.
	"internal/testutil/brake": "",

	// Job files that tests of several packages train.
	"internal/testutil/testjobs": "internal/compute/numerics dataset job nn optim",

	// What released versions offered.
	"internal/testutil/release": "",

	// Real processes, started and checked by e2e and chaos.
	"internal/testutil/proc": "train",
	"chaos":                  "checkpoint internal/testutil/proc train",

	// The kernels for other programs.
	"gonumblas": "internal/compute/kernel allreduce/packing",

	// The live page, and runs that never took place, to look at it.
	"observe/web/page":              "",
	"observe/web/page/sample":       "observe train",
	"observe/web/page/sample/serve": "observe observe/web/page observe/web/page/sample",

	// The middle layer: none of these imports another.
	"cluster":                       "cluster/view internal/net/strangers",
	"cluster/view":                  "",
	"allreduce":                     "internal/compute/kernel allreduce/packing",
	"allreduce/exact":               leaves,
	"allreduce/packing":             "internal/compute/kernel",
	"allreduce/rpc":                 "allreduce allreduce/packing allreduce/rpc/internal/nodepb internal/net/strangers",
	"allreduce/rpc/internal/nodepb": "",
	"shard":                         leaves,
	"nn":                            leaves,
	"optim":                         leaves,
	"dataset":                       leaves + " internal/sys/files internal/sys/memlimit dataset/archive dataset/charset dataset/column dataset/pack dataset/picture dataset/table dataset/text dataset/tokenizer",
	"dataset/archive":               "",
	"dataset/column":                "",
	"dataset/augment":               "internal/compute/rng internal/compute/fmath internal/format/field",
	"dataset/charset":               "",
	"dataset/pack":                  "internal/sys/files",
	"dataset/picture":               "internal/format/field dataset/picture/jpeg dataset/picture/pixel",
	"dataset/picture/jpeg":          "dataset/picture/pixel",
	"dataset/picture/pixel":         "",
	"dataset/table":                 "dataset/archive dataset/charset dataset/column",
	"dataset/text":                  "dataset/charset dataset/tokenizer internal/format/field",
	"dataset/tokenizer":             "internal/format/field",
	"checkpoint":                    "internal/sys/files checkpoint/safetensors",
	"checkpoint/safetensors":        "internal/compute/pages",
	"checkpoint/memfs":              "checkpoint",
	"checkpoint/mirror":             "checkpoint",
	"internal/net/bucket":           "checkpoint/mirror",
	"internal/net/bucket/fakes3":    "",
	"internal/net/bucket/s3test":    "",

	// The job file: each section is parsed into a type of the package that implements it.
	"job": "internal/format/field internal/compute/numerics nn optim dataset dataset/augment dataset/charset",

	// Models and weights of other programs.
	"exchange/internal/onnxpb":  "",
	"exchange/internal/jobtext": "nn",
	"exchange/weights":          "checkpoint/safetensors",
	"exchange/weights/fit":      "internal/format/field exchange/weights nn",
	"exchange/transformers":     "exchange/internal/jobtext internal/format/field dataset/tokenizer exchange/weights exchange/weights/fit nn",
	"exchange/onnx":             "exchange/internal/jobtext exchange/internal/onnxpb internal/format/field internal/compute/fmath internal/compute/kernel internal/compute/numerics checkpoint checkpoint/safetensors dataset job nn",

	// A search for good hyper-parameters, as values.
	"tune": "internal/format/field internal/compute/fmath internal/compute/rng job nn",

	// Event files of what a node reports.
	"observe/tensorboard": "train",

	// The training loop, and the command above it, which no package imports.
	"internal/engine/step":  leaves + " internal/compute/team allreduce allreduce/exact allreduce/packing checkpoint cluster/view dataset dataset/augment job nn optim shard exchange/weights exchange/weights/fit",
	"internal/node/journal": "internal/engine/step",
	"internal/node/speedup": "shard",
	"internal/node/replica": leaves + " internal/node/speedup internal/engine/step allreduce allreduce/rpc checkpoint cluster/view job shard",
	"internal/node/pull":    "allreduce/rpc checkpoint",
	"internal/node/agent":   leaves + " internal/testutil/brake internal/sys/cputime internal/net/mutualtls internal/node/pull internal/node/rundir internal/node/speedup internal/engine/step internal/node/replica internal/node/journal allreduce allreduce/rpc checkpoint checkpoint/mirror cluster cluster/view dataset job shard",
	"train":                 "internal/node/speedup internal/engine/step internal/node/replica internal/node/journal internal/node/agent checkpoint dataset job",
	"observe":               "internal/node/journal train",
	"observe/web":           "internal/sys/files internal/net/strangers nn observe train",
	"observe/metrics":       "train",
	"observe/samples":       "internal/sys/files dataset dataset/column observe train",
	"train/traintest":       "internal/compute/kernel cluster dataset job train",
	"cmd/dlnode": "internal/node/agent internal/testutil/brake internal/net/bucket internal/sys/cputime internal/sys/files internal/compute/kernel internal/sys/memlimit internal/net/mutualtls internal/node/pull internal/node/rundir internal/engine/step allreduce/rpc checkpoint checkpoint/mirror cluster dataset dataset/charset dataset/augment dataset/tokenizer examples exchange/onnx exchange/transformers exchange/weights exchange/weights/fit job observe observe/metrics observe/samples observe/web observe/web/page train tune" +
		" cmd/dlnode/internal/bench cmd/dlnode/internal/chart cmd/dlnode/internal/draft internal/launch/fleet internal/launch/interrupt" +
		" internal/node/runlog internal/launch/supervise internal/launch/tuner internal/launch/ui observe/tensorboard",
	"cmd/dlnode/internal/bench": "internal/sys/cputime internal/net/mutualtls internal/engine/step allreduce allreduce/rpc internal/launch/fleet internal/launch/supervise train",
	"cmd/dlnode/internal/chart": "internal/sys/files observe tune",
	"cmd/dlnode/internal/draft": "dataset job",
	"internal/launch/fleet":     "internal/sys/files internal/node/journal internal/launch/supervise internal/launch/ui train",
	"internal/node/runlog":      "internal/launch/ui internal/node/journal internal/engine/step train",
	"internal/launch/interrupt": "",
	"internal/launch/supervise": "internal/launch/interrupt",
	"internal/launch/tuner":     "internal/sys/files cluster cluster/view internal/launch/fleet internal/launch/supervise internal/launch/ui job observe/tensorboard train tune",
	"internal/launch/ui":        "",
	"examples":                  "",
	"deploy/k8s":                "",
	"e2e":                       "",

	// The simulator runs whole clusters of nodes; no package imports it.
	"sim": "internal/compute/kernel internal/compute/numerics allreduce allreduce/exact allreduce/rpc checkpoint checkpoint/memfs cluster/view dataset internal/node/replica internal/engine/step job nn optim shard",
}

// middle lists the packages of the middle layer, which may not import each other, not even in tests.
var middle = []string{"cluster", "allreduce", "shard", "nn", "optim", "checkpoint", "dataset"}

// libraries lists where each outside library may be imported: a pattern of files, or a directory with all below it.
var libraries = map[string][]string{
	"github.com/gofrs/flock":           {"internal/node/rundir/"},
	"github.com/hashicorp/memberlist":  {"cluster/gossip*.go"},
	"google.golang.org/grpc":           {"allreduce/rpc/"},
	"google.golang.org/protobuf":       {"allreduce/rpc/", "exchange/", "observe/tensorboard/"},
	"github.com/spf13/cobra":           {"cmd/dlnode/"},
	"github.com/spf13/pflag":           {"cmd/dlnode/"},
	"golang.org/x/term":                {"internal/launch/ui/", "cmd/dlnode/"},
	"go.yaml.in/yaml/v3":               {"job/", "tune/"},
	"golang.org/x/sys":                 {"allreduce/rpc/", "chaos/", "internal/compute/kernel/", "dataset/pack/", "dataset/picture/pixel/", "cmd/dlnode/"},
	"gonum.org/v1/gonum":               {"gonumblas/"},
	"gonum.org/v1/plot":                {"cmd/dlnode/internal/chart/"},
	"golang.org/x/image":               {"cmd/dlnode/internal/chart/", "dataset/picture/"},
	"golang.org/x/text":                {"dataset/"},
	"github.com/bep/imagemeta":         {"dataset/picture/"},
	"golang.org/x/sync":                {"dataset/", "exchange/transformers/", "internal/engine/step/", "cmd/dlnode/"},
	"github.com/klauspost/compress":    {"allreduce/packing/"},
	"github.com/minio/minio-go/v7":     {"internal/net/bucket/"},
	"gopkg.in/ini.v1":                  {"internal/net/bucket/"},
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
	"internal/compute/rng/", "internal/compute/fmath/", "internal/compute/kernel/", "internal/format/field/", "internal/node/speedup/",
	"cluster/view/", "allreduce/*.go", "allreduce/exact/", "allreduce/packing/", "shard/", "nn/", "optim/", "tune/", "dataset/augment/",
	"dataset/picture/jpeg/", "dataset/picture/pixel/",
	"checkpoint/snapshot.go", "checkpoint/manifest.go", "checkpoint/blob.go", "checkpoint/policy.go",
	"checkpoint/safetensors/",
	"internal/node/replica/[^f]*.go", // finals.go takes calls of other goroutines
	"internal/engine/step/task.go", "internal/engine/step/identity.go", "internal/engine/step/state.go", "internal/engine/step/checksums.go",
	"internal/engine/step/snapshot.go", "internal/engine/step/attempt.go", "internal/engine/step/header.go", "internal/engine/step/judge.go",
	"internal/engine/step/commit.go", "internal/engine/step/callbacks.go", "internal/engine/step/metrics.go", "internal/engine/step/item.go",
	"internal/engine/step/logentry.go",
	"internal/launch/supervise/machine.go",
}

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
	return constant || slices.Contains(exactMath, name) || name == "FMA" && s.dir() == "internal/compute/fmath"
}

// processProblems checks that only the command ends the process or reads the environment.
func processProblems(s source) (bad []string) {
	if s.test || top(s.path) == "cmd" || s.dir() == "internal/testutil/longtest" {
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
