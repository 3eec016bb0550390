package draft

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
)

// Settings holds values of a job by the names of the flags that set them.
type Settings map[string]string

// The keys of Settings.
const (
	Epochs       = "epochs"
	LearningRate = "learning-rate"
	BatchSize    = "batch-size"
	MaxLength    = "max-length"
	Base         = "from"

	global      = "global"
	microbatch  = "microbatch"
	workers     = "virtual-workers"
	loss        = "loss"
	dropout     = "dropout"
	weightDecay = "weight-decay"
	tableRate   = "table-rate"

	stepsPerEpoch = "steps-per-epoch"
)

// settingFields matches the paths of the fields that hold each setting.
var settingFields = map[string]*regexp.Regexp{
	Epochs:       regexp.MustCompile(`^\.epochs$`),
	LearningRate: regexp.MustCompile(`^\.optimizer\.\w+\.learning_rate(\.initial)?$`),
	BatchSize:    regexp.MustCompile(`^\.batch(\.global)?$`),
	MaxLength:    regexp.MustCompile(`^\.(data|model)\..*\.(sequence_length|maxlen)$`),
	Base:         regexp.MustCompile(`^\.pretrained(\.from)?$`),
	loss:         regexp.MustCompile(`^\.loss$`),
	dropout:      regexp.MustCompile(`^\.model\.dropout\.rate$`),
	weightDecay:  regexp.MustCompile(`^\.optimizer\.\w+\.weight_decay$`),
	tableRate:    regexp.MustCompile(`^\.sparse_optimizer\.\w+\.learning_rate(\.initial)?$`),
	global:       regexp.MustCompile(`^\.batch\.global$`),
	microbatch:   regexp.MustCompile(`^\.batch\.microbatch$`),
	workers:      regexp.MustCompile(`^\.sync\.virtual_workers$`),

	stepsPerEpoch: regexp.MustCompile(`^\.steps_per_epoch$`),
}

// A SettingError reports a setting that does not suit a job.
type SettingError struct{ error }

// Setting returns the value of a setting in the text of a job, or "" if the job has none.
func Setting(text, name string) string {
	if found := scalars(text, name); len(found) > 0 {
		return found[0].Value
	}
	return ""
}

// count returns the value of a setting if it is a positive number, and otherwise 0.
func (s Settings) count(name string) int {
	n, _ := strconv.Atoi(s[name]) // Apply reports an invalid number
	return max(0, n)
}

// Apply writes the settings into the text of a job, and keeps its other fields and its comments. The error is a SettingError.
func (s Settings) Apply(text string) (string, error) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		before := batchOf(text)
		if text = set(text, name, s[name]); Setting(text, name) != s[name] {
			return "", SettingError{fmt.Errorf("--%s does not apply: the job for this data does not set such a field", name)}
		}
		switch {
		case name == BatchSize:
			text = fitBatch(text, before)
		case name == Epochs && dividesPasses(text): // a user means whole passes
			text = withStepsPerEpoch(text, 0)
		}
		if _, err := job.Parse("the job", []byte(text)); err != nil {
			return "", SettingError{fmt.Errorf("--%s %s: %v", name, s[name], err)} // not wrapped: no file has that line
		}
	}
	return text, nil
}

var nodesComment = regexp.MustCompile(`# enough microbatches for \w+ nodes`)

// batchOf returns the batch section of a job, or the zero value unless it has both numbers.
func batchOf(text string) (b job.Batch) {
	if _, err := fmt.Sscan(Setting(text, global)+" "+Setting(text, microbatch), &b.Global, &b.Microbatch); err != nil {
		return job.Batch{}
	}
	return b
}

// sizesMicrobatch reports whether BatchSize stands for the microbatch of a job, since that holds the negatives.
func sizesMicrobatch(text string) bool {
	return recipe.NeedsMicrobatch(recipe.OfLoss(Setting(text, loss)))
}

// fitBatch adapts the other number of the batch section, its comment and the steps of an epoch to a new batch size.
func fitBatch(text string, before job.Batch) string {
	b := batchOf(text)
	if before.Microbatch < 1 {
		return text // the default fits any batch
	}
	if sizesMicrobatch(text) {
		return set(text, global, strconv.Itoa(before.Microbatches()*b.Microbatch))
	}
	if b.Global > 0 && dividesPasses(text) {
		samples := recordOf(text).stepsPerEpoch * before.Global
		text = withStepsPerEpoch(text, (samples+b.Global-1)/b.Global)
		b.Microbatch = min(b.Microbatch, b.Global/before.Microbatches()) // as many nodes as before have work
	}
	b.Microbatch = max(1, min(b.Microbatch, b.Global))
	if n, err := strconv.Atoi(Setting(text, workers)); err == nil && n > 0 {
		for b.Microbatch > 1 && b.Global%(n*b.Microbatch) != 0 { // each gets the same number of whole microbatches
			b.Microbatch--
		}
	}
	text = set(text, microbatch, strconv.Itoa(b.Microbatch))
	return nodesComment.ReplaceAllString(text, fmt.Sprintf("# enough microbatches for %d nodes", b.Microbatches()))
}

// set replaces the first value of a setting, and those that repeat it, as a position embedding repeats the length of the data.
func set(text, name, value string) string {
	if name == Base {
		value = quote(value)
	}
	lines, found := strings.SplitAfter(text, "\n"), scalars(text, name)
	for _, n := range slices.Backward(found) {
		if n.Value != found[0].Value || n.Line > len(lines) {
			continue
		}
		old, line := n.Value, []rune(lines[n.Line-1])
		if n.Style == yaml.DoubleQuotedStyle {
			old = strconv.Quote(old)
		}
		at := min(n.Column-1, len(line))
		if rest, ok := strings.CutPrefix(string(line[at:]), old); ok {
			lines[n.Line-1] = string(line[:at]) + value + rest
		}
	}
	return strings.Join(lines, "")
}

// scalars returns the values of a setting in the order of the text. Invalid YAML has none.
func scalars(text, name string) (found []*yaml.Node) {
	if name == BatchSize && sizesMicrobatch(text) {
		name = microbatch
	}
	var walk func(path string, n *yaml.Node)
	walk = func(path string, n *yaml.Node) {
		if n.Kind == yaml.ScalarNode && settingFields[name].MatchString(path) {
			found = append(found, n)
		}
		for i, child := range n.Content {
			if n.Kind != yaml.MappingNode {
				walk(path, child)
			} else if i%2 == 1 {
				walk(path+"."+n.Content[i-1].Value, child)
			}
		}
	}
	var doc yaml.Node
	if yaml.Unmarshal([]byte(text), &doc) == nil {
		walk("", &doc)
	}
	return found
}

// outgrown returns the number of samples that a job was written for, and reports whether the data now has at least twice as many. The
// epochs, the batch and the validation set of a first job all depend on that number.
func outgrown(text string, samples int) (writtenFor int, outgrown bool) {
	writtenFor = recordOf(text).samples
	return writtenFor, writtenFor > 0 && samples/2 >= writtenFor
}

// SettingNames are the names of the flags that set a number in the job.
var SettingNames = []string{Epochs, LearningRate, BatchSize, MaxLength}

// Args returns the flags that give the settings.
func (s Settings) Args() (args []string) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		args = append(args, "--"+name, s[name])
	}
	return args
}
