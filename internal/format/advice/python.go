package advice

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Python is the reader of a command that the Python package has started. That reader calls fit, and sees neither the
// command line nor the job.
//
// Messages are written once, for the command line. They may come from another process or machine, so they are reworded
// as text, where they leave the command. Advice is translated if fit has a way to follow it, and is otherwise removed.
// A message needs no entry here to be safe, as long as it states its fact first, and then its advice: in parentheses,
// after a colon or a semicolon, or in another sentence.
type Python struct {
	Keras     bool                   // the caller is dlnode.keras.fit, and knows the terms of Keras
	TakesFlag func(name string) bool // reports whether a flag works in the argument flags of fit
}

// Reword returns a message in the terms of fit, or "" if it is of no use to the reader.
func (p Python) Reword(text string) string {
	for _, ph := range phrases {
		if p.Keras || !ph.onlyKeras {
			text = ph.pattern.ReplaceAllString(text, ph.replacement)
		}
	}
	values := quoted.FindAllString(text, -1) // they are the user's data
	text = quoted.ReplaceAllStringFunc(text, func(value string) string {
		return `"` + strconv.Itoa(slices.Index(values, value)) + heldValue + `"`
	})
	text = indentedCommand.ReplaceAllString(text, heldBreak+"$1")
	var lines []string
	for i, line := range strings.Split(text, "\n") {
		line = parenthesis.ReplaceAllStringFunc(line, p.pruneParenthesis)
		statesFact := i == 0 || !sentence.MatchString(line)
		if line = p.prune(line, statesFact); line != "" {
			lines = append(lines, line)
		}
	}
	text = commandOrFlags.ReplaceAllStringFunc(strings.Join(lines, "\n"), p.spellFlags)
	text = jobFile.ReplaceAllString(text, "the job")
	text = theJob.ReplaceAllString(text, "$1 fit")
	for i, value := range values {
		text = strings.ReplaceAll(text, `"`+strconv.Itoa(i)+heldValue+`"`, value)
	}
	return strings.ReplaceAll(text, heldBreak, "\n  ")
}

// heldBreak stands for the line break before a command, which belongs to the clause that introduces it.
const heldBreak = " \x00 "

// heldValue follows the number of a quoted value, which is left out while the message is reworded.
const heldValue = "\x01"

const (
	flagName  = `\B--([a-z][a-z-]*)`
	flagValue = `(?: ('[^']*'|peers\b|[A-Z]{2,}\b|[^\s,;()]*[\d/\\](?:[^\s,;()]*[^\s,;().:])?))?`
)

var (
	indentedCommand = regexp.MustCompile(`\n  (dlnode )`)
	quoted          = regexp.MustCompile(`"(?:[^"\\\n]|\\.)*"`)
	parenthesis     = regexp.MustCompile(` \([^()]*\)`)
	sentence        = regexp.MustCompile(`^[A-Z][a-z]* `)
	separator       = regexp.MustCompile(`[;:.] |, or `)
	flag            = regexp.MustCompile(flagName + flagValue)
	// runCommand matches the commands for a run on other machines, which work for this reader too.
	runCommand     = regexp.MustCompile(`\bdlnode (?:fetch|runs|status|stop)\b(?: '[^'\n]*'|[^'\n])*`)
	commandOrFlags = regexp.MustCompile(runCommand.String() + `|` + flag.String() + `(?: ` + flag.String() + `)*`)
	jobFile        = regexp.MustCompile(`\S*\bjob\.yaml\b`)
	theJob         = regexp.MustCompile(`\b([Tt]he|[Tt]his) job\b`)

	// aboutJobs matches the job file, a field in a section, an edit, and the commands that need a job or a model.
	aboutJobs = regexp.MustCompile(`job\.yaml|job file|new job|(?:in|to) the job\b|edit the file|` +
		`(?:^|[\s(])(?:augment|batch|checkpoint|early_stopping|lora|pretrained|sync|validation)\.[a-z_]+|` +
		`weights\.from|` +
		`\b(?:add|as in|set|try|use|with) [a-z_.]+: |` +
		`\bdlnode (?:checkpoint|data|eval|export|generate|init|job|join|launch|predict|run|train|tune|view)\b`)

	imperative = regexp.MustCompile(`^(?:add|give|increase|lower|raise|reduce|remove|set|try|use) `)
	identifier = regexp.MustCompile(`\b[a-z]+(?:_[a-z\d]+)+\b`)
)

// kerasNames are the names with an underscore that advice may use for a reader who knows Keras.
var kerasNames = strings.Fields(`batch_size class_weight decay_steps input_dim mask_zero min_delta min_lr
	restore_best_weights start_from_epoch use_ema validation_data validation_split weight_decay`)

// pruneParenthesis is prune for a remark in parentheses, with the space before it.
func (p Python) pruneParenthesis(remark string) string {
	if rest := p.prune(remark[2:len(remark)-1], false); rest != "" {
		return " (" + rest + ")"
	}
	return ""
}

// prune removes the clauses of a line that the reader cannot follow. A fact in the first clause stays in any case.
func (p Python) prune(line string, statesFact bool) string {
	separators, clauses := clausesOf(line)
	var kept, before string
	for i, clause := range clauses {
		// An alternative to a removed clause takes its place.
		if before == "" || separators[i] != ", or " {
			before = separators[i]
		}
		if isFact := i == 0 && statesFact; !isFact && p.cannotFollow(clause) {
			continue
		}
		if kept != "" {
			kept += before
		}
		kept, before = kept+clause, ""
	}
	return kept
}

// clausesOf splits a line, and returns the text before each clause. A colon begins a clause only before advice.
func clausesOf(line string) (separators, clauses []string) {
	separators, start := []string{""}, 0
	for _, at := range separator.FindAllStringIndex(line, -1) {
		if text := line[at[0]:at[1]]; text != ": " || imperative.MatchString(line[at[1]:]) {
			separators, clauses, start = append(separators, text), append(clauses, line[start:at[0]]), at[1]
		}
	}
	return separators, append(clauses, line[start:])
}

// cannotFollow reports whether a clause names something that fit lacks.
func (p Python) cannotFollow(clause string) bool {
	for _, found := range flag.FindAllStringSubmatch(runCommand.ReplaceAllString(clause, ""), -1) {
		if name := found[1]; !p.hasArgument(name) && !p.TakesFlag(name) {
			return true
		}
	}
	isUnknown := func(name string) bool { return !p.Keras || !slices.Contains(kerasNames, name) }
	if imperative.MatchString(clause) && slices.ContainsFunc(identifier.FindAllString(clause, -1), isUnknown) {
		return true
	}
	return aboutJobs.MatchString(clause)
}

// hasArgument reports whether fit has an argument with the name of a flag.
func (p Python) hasArgument(name string) bool {
	switch name {
	case "device", "dir", "hosts", "image", "kubernetes", "nodes":
		return true
	case "link", "machines":
		return p.Keras
	}
	return false
}

// spellFlags returns the arguments of fit for adjacent flags. Those of a whole command stay.
func (p Python) spellFlags(flags string) string {
	if runCommand.MatchString(flags) {
		return flags
	}
	var arguments, words []string
	for _, found := range flag.FindAllStringSubmatch(flags, -1) {
		name, value := found[1], strings.Trim(found[2], "'")
		_, err := strconv.Atoi(value)
		switch {
		case p.hasArgument(name) && err == nil:
			arguments = append(arguments, name+"="+value)
		case p.hasArgument(name): // a path, for one, has another meaning in dir=
			arguments = append(arguments, name+"=")
		case !p.TakesFlag(name): // part of a fact
			return flags
		case value == "":
			words = append(words, strconv.Quote("--"+name))
		default:
			words = append(words, strconv.Quote("--"+name), strconv.Quote(value))
		}
	}
	if words != nil {
		arguments = append(arguments, "flags=["+strings.Join(words, ", ")+"]")
	}
	return strings.Join(arguments, ", ")
}
