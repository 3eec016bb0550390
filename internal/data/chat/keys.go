package chat

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/schema"
)

// Keys maps the keys of a record to a chat. dataset.ChatKeys documents the fields.
type Keys struct {
	Messages                           string
	Prompt                             []string
	Completion, System, History, Tools string
	Reasoning, Role, Content           string
	UserRoles, AssistantRoles, Ignore  []string

	// UsualCompletion is set if Resolve chose Completion. It then never replaces the last answer of the messages, as a named one does.
	UsualCompletion bool

	Numerics int // the version of the rules for reading a record; 0 is the newest
}

// ignoredAt returns the keys to ignore in the objects at a path. Ignore may name a key alone, or with its path.
func (k Keys) ignoredAt(path string) []string {
	keys := slices.Clip(k.Ignore)
	if path == recordPath || numerics.IgnoreWithoutPaths.In(k.Numerics) {
		return keys
	}
	for _, entry := range k.Ignore {
		if key, ok := strings.CutPrefix(strings.ToLower(entry), path); ok {
			keys = append(keys, key)
		}
	}
	return keys
}

// isMark reports whether a key can say that a record or a message is not to be learned.
func (k Keys) isMark(key string) bool {
	key = strings.ToLower(key)
	_, known := marks[key]
	return known && (key != "loss" || !numerics.NoLossMark.In(k.Numerics))
}

// The usual names of the keys of a record, in order of preference.
var (
	messagesKeys   = []string{"messages", "conversations", "conversation"}
	promptKeys     = []string{"instruction", "prompt", "question", "query", "problem", "user", "human", "input"}
	supplementKeys = []string{"input", "context"} // of an instruction or a question
	completionKeys = []string{"completion", "output", "response", "answer", "solution", "assistant"}
	reasoningKeys  = []string{"reasoning", "reasoning_content", "thinking", "thought", "rationale", "cot", "complex_cot", "chain_of_thought"}
	textKeys       = []string{"text", "content", "document", "body"}
)

// harmless matches the keys that describe a record or a message, but say nothing about what is to be learned.
var harmless = regexp.MustCompile(`(?i)^(|.*_id|id|uuid|idx|index|unnamed: \d+|dataset|category|url|link|date|timestamp|lang|language|meta|metadata|parallel_tool_calls)$`)

// ErrNoChats is matched by the error for records that have none of the usual keys of chats.
var ErrNoChats = errors.New("name the key of the messages with messages, or those of a question and its answer with prompt and completion")

// first returns the first of names that is in a header in any letter case, as the header spells it, or "".
func first(header []string, names ...string) string {
	for _, name := range names {
		if slices.Contains(header, name) && name != "" {
			return name
		}
		if i := slices.IndexFunc(header, func(key string) bool { return strings.EqualFold(key, name) }); i >= 0 && name != "" {
			return header[i]
		}
	}
	return ""
}

// TextKey returns the usual key of a document's text in a header, or "".
func TextKey(header []string) string { return first(header, textKeys...) }

// ReasoningKey returns the usual key of an answer's reasoning in a header, or "".
func ReasoningKey(header []string) string { return first(header, reasoningKeys...) }

// Others returns the keys of a header that are neither harmless nor among used.
func Others(header []string, used ...string) []string {
	return slices.DeleteFunc(slices.Clone(header), func(key string) bool { return harmless.MatchString(key) || first(used, key) != "" })
}

// OfRecord returns the keys that k names in a record.
func (k Keys) OfRecord() []string {
	return slices.DeleteFunc(append([]string{k.Messages, k.Completion, k.System, k.History, k.Tools, k.Reasoning}, k.Prompt...), func(key string) bool { return key == "" })
}

// Account records the roles of a header's keys in usage. unread holds the keys that at least one chat has left unused.
func (k Keys) Account(usage *schema.Usage, header []string, unread map[string]bool) {
	for _, key := range header {
		if k.isMark(key) && !unread[key] && first(k.Ignore, key) == "" && usage.Role(key) == schema.Unused {
			usage.Assign("mark of what to learn", key)
		}
		if first(k.Ignore, key) != "" {
			usage.NotRating(key)
		}
	}
	usage.Assign("messages", k.Messages)
	usage.Assign("prompt", k.Prompt...)
	usage.Assign(schema.Target, k.Completion)
	usage.Assign("reasoning", k.Reasoning)
	usage.Assign("system prompt", k.System)
	usage.Assign("history", k.History)
	usage.Assign("tools", k.Tools)
}

// Within returns k without the keys that a header lacks, so that it applies to other files.
func (k Keys) Within(header []string) Keys {
	for _, key := range []*string{&k.Messages, &k.Completion, &k.System, &k.History, &k.Tools, &k.Reasoning} {
		*key = first(header, *key)
	}
	k.Prompt = slices.DeleteFunc(slices.Clone(k.Prompt), func(key string) bool { return first(header, key) == "" })
	return k
}

// Resolve completes k with the usual keys that a header has. It fails if the header lacks a key that k names, or holds no chats.
func (k Keys) Resolve(header []string) (Keys, error) {
	for _, key := range k.OfRecord() {
		if first(header, key) == "" {
			return k, fmt.Errorf("there is no key %q (expected one of %s)", key, diag.List(header))
		}
	}
	usual := func(key *string, names ...string) {
		if *key == "" {
			*key = first(Others(header, append(k.OfRecord(), k.Ignore...)...), names...)
		}
	}
	usual(&k.System, "system", "system_prompt", "system_message")
	usual(&k.History, "history")
	usual(&k.Tools, "tools", "functions")
	k.UsualCompletion = k.Completion == ""
	usual(&k.Completion, completionKeys...)
	if k.Messages == "" && len(k.Prompt) == 0 {
		usual(&k.Messages, messagesKeys...)
		k.Prompt = []string{"", ""}
		if strings.EqualFold(k.Completion, "completion") {
			usual(&k.Prompt[0], "prompt")
		}
		if k.Completion != "" && k.Prompt[0] == "" {
			usual(&k.Prompt[0], promptKeys...)
			usual(&k.Prompt[1], supplementKeys...)
		}
		k.Prompt = slices.DeleteFunc(k.Prompt, func(key string) bool { return key == "" })
	}
	if err := k.rejectUntrainable(header); err != nil && k.Messages == "" && k.Completion == "" {
		return k, err
	}
	if k.Messages == "" && (k.Completion == "" || len(k.Prompt) == 0) {
		return k, fmt.Errorf("the keys are %s (%w)", diag.List(header), ErrNoChats)
	}
	return k, nil
}

// rejectUntrainable fails if the keys of a header that are not ignored are [Untrainable].
func (k Keys) rejectUntrainable(header []string) error {
	if what, remedy := Untrainable(Others(header, k.Ignore...)); what != "" {
		return fmt.Errorf("the records look like %s, on which dlnode does not train (%s)", what, remedy)
	}
	return nil
}

// PreferencePairs is the name that [Untrainable] has for records with a better and a worse answer.
const PreferencePairs = "preference pairs"

// untrainable lists the records for objectives that dlnode lacks. A header must match each pattern of one of them.
var untrainable = []struct {
	what, remedy string
	keys         []string
}{
	{PreferencePairs, "to fine-tune a language model on the preferred answers alone, name their key with dlnode init --target, or with completion in the job",
		[]string{`chosen(_\w+)?|preferred_output`, `rejected(_\w+)?|non_preferred_output`}},
	{"triplets for an embedding model", "to train one, name a text encoder with --from, such as sentence-transformers/all-MiniLM-L6-v2",
		[]string{`anchor|query`, `pos|positives?(_passages)?`, `neg|negatives?(_passages|_1)?`}},
	{"texts with a label for each token", "use a text encoder with --task entities; for a language model, write each text as a prompt and its spans as the completion",
		[]string{`tokens|words`, `(ner|pos|chunk)_tags|tags|ner`}},
}

// Untrainable names the kind of records with a header and the nearest remedy, if dlnode cannot train on them. Otherwise what is empty.
func Untrainable(header []string) (what, remedy string) {
	for _, kind := range untrainable {
		if !slices.ContainsFunc(kind.keys, func(pattern string) bool {
			return !slices.ContainsFunc(header, regexp.MustCompile(`(?i)^(`+pattern+`)$`).MatchString)
		}) {
			return kind.what, kind.remedy
		}
	}
	return "", ""
}
