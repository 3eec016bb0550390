package chat

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"
)

// functionCall is the role of ShareGPT for an answer whose content is a tool call.
const functionCall = "function_call"

// roleNames maps the usual names of roles, in lower case, to those that templates know.
var roleNames = map[string]string{
	system: system, "developer": system,
	user: user, "human": user,
	assistant: assistant, "gpt": assistant, "chatgpt": assistant, "model": assistant, "bot": assistant, "ai": assistant,
	tool: tool, "function": tool, "observation": tool, "ipython": tool, functionCall: functionCall,
}

// marks are the keys of a record or a message that say whether it is to be learned, each with the value that says no.
var marks = map[string]bool{
	"weight": false, "loss": false, "loss_weight": false, "train": false, "training": false, "label": false,
	"masked": true,
}

// The paths with which warnings name the keys of a record, of a message, and of a part of its content.
const (
	recordPath  = ""
	messagePath = "messages."
	partPath    = "messages.content."
)

// markValues are the values of a mark, in lower case.
var markValues = map[string]bool{"0": false, "0.0": false, "false": false, "1": true, "1.0": true, "true": true}

// mediaKeys are the keys of a record or a message that hold other inputs than text.
var mediaKeys = []string{"image", "images", "audio", "audios", "video", "videos"}

// object holds the keys of a record or a message that have not been used yet. Null means absent.
type object map[string]value.Value

func objectOf(v value.Value) object {
	m, _ := v.AsMap()
	o := object(maps.Clone(m))
	maps.DeleteFunc(o, func(_ string, v value.Value) bool { return v.IsNone() })
	return o
}

func (o object) keys() []string { return slices.Sorted(maps.Keys(o)) }

// take removes the first of the keys that is present, in any letter case, and returns its value. It is undefined if there is none.
func (o object) take(keys ...string) value.Value {
	key := first(o.keys(), keys...)
	if key == "" {
		return value.Undefined()
	}
	defer delete(o, key)
	return o[key]
}

// unlearned takes the marks of the object at a path that are 0, 1, true or false, and reports whether one says that the
// object is not to be learned. It leaves the keys to ignore, and a numeric label, which is a class.
func (k Keys) unlearned(o object, path string) (no bool) {
	ignore := k.ignoredAt(path)
	for key, means := range marks {
		if !k.isMark(key) {
			continue
		}
		key = first(o.keys(), key)
		text := strings.ToLower(o[key].String())
		class := strings.EqualFold(key, "label") && text != "true" && text != "false"
		if set, ok := markValues[text]; ok && !class && key != "" && first(ignore, key) == "" {
			no = no || set == means
			delete(o, key)
		}
	}
	return no
}

// reader builds the chat of a record.
type reader struct {
	*Chat
	keys Keys
}

// Read converts a record to a chat with messages in the form of Transformers. fields holds the JSON text for each key of the header, or
// nothing. k must be resolved.
func (k Keys) Read(header []string, fields [][]byte) (*Chat, error) {
	r, all := reader{&Chat{order: keyOrder{}, muted: map[int]bool{}}, k}, map[string]value.Value{}
	for i, key := range header {
		var err error
		if all[key], err = r.order.decode(fields[i]); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
	}
	o := objectOf(value.FromMap(all))
	err := cmp.Or(r.readTools(o.take(k.Tools)), r.readTurns(o))
	if err != nil {
		return nil, err
	}
	r.readReasoning(o.take(k.Reasoning))
	if k.unlearned(o, recordPath) {
		for i := range r.messages {
			r.muted[i] = true
		}
	}
	for i := range r.muted {
		if r.role(i) == assistant {
			r.remark(false, "with answers that are marked as not to be learned")
		}
	}
	return r.Chat, r.leave(o, recordPath)
}

// leave records the keys of an object that nothing has taken.
func (r reader) leave(o object, path string) error {
	for _, key := range Others(o.keys(), r.keys.ignoredAt(path)...) {
		if n, sized := o[key].Len(); sized && n == 0 {
			continue
		}
		if first(mediaKeys, key) != "" {
			return fmt.Errorf("%s: dlnode does not train on images, audio or video in chats (to train on the text alone, list the key in ignore)", key)
		}
		r.Unused = append(r.Unused, path+key)
	}
	return nil
}

// readTurns reads the system prompt, the history, the messages or the prompt, and the completion, in this order.
func (r reader) readTurns(o object) error {
	k, messages := r.keys, o.take(r.keys.Messages)
	if v := o.take(k.System); v.IsTrue() {
		if err := r.readMessage(r.message(system, v)); err != nil {
			return fmt.Errorf("%s%w", k.System, err)
		}
	}
	if err := r.readHistory(o.take(k.History)); err != nil {
		return err
	}
	before := len(r.messages)
	if !messages.IsUndefined() {
		if err := r.readMessages(k.Messages, messages); err != nil {
			return err
		}
		last, completed := len(r.messages)-1, first(o.keys(), k.Completion) != ""
		switch answered := r.role(last) == assistant; {
		case answered && completed && !k.UsualCompletion:
			r.messages = r.messages[:last]
			delete(r.muted, last)
		case answered:
			return nil
		case !completed:
			return k.rejectUntrainable(o.keys())
		}
	}
	completion := o.take(k.Completion)
	if completion.IsUndefined() {
		return fmt.Errorf("%s: the value is missing", cmp.Or(k.Completion, k.Messages))
	}
	switch start := r.roleOf(objectOf(completion.GetItem(value.FromInt(0)))); {
	case !messages.IsUndefined():
		if start == user || start == system { // the completion repeats the messages
			r.messages, r.Unused = r.messages[:before], append(r.Unused, k.Messages)
			maps.DeleteFunc(r.muted, func(i int, _ bool) bool { return i >= before })
		}
		r.answers = len(r.messages)
	case start != user && start != system: // otherwise the completion repeats the prompt
		if err := r.readPrompt(o); err != nil {
			return err
		}
	}
	return r.readTurn(k.Completion, assistant, completion)
}

// readReasoning starts the last answer with its reasoning, in the form that the templates of reasoning models parse and that others
// print as it is.
func (r reader) readReasoning(v value.Value) {
	thought := strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(r.text(v)), openTag), closeTag)
	thought = strings.TrimSpace(thought)
	switch last := len(r.messages) - 1; {
	case thought == "":
	case r.role(last) != assistant, r.isEmpty(last), strings.Contains(r.content(last), closeTag), r.messages[last].GetAttr("reasoning_content").IsTrue():
		r.remark(true, "whose key %s is not used, since they end without an answer or with one that has its own reasoning", r.keys.Reasoning)
	default:
		r.messages[last] = r.order.with(r.messages[last], "content", value.FromString(blockStart+thought+blockEnd+r.content(last)))
	}
}

// readHistory reads earlier turns: pairs of a question and its answer, as in Alpaca, or messages.
func (r reader) readHistory(v value.Value) error {
	if v = r.nested(v); v.IsTrue() && v.GetItem(value.FromInt(0)).Kind() != value.KindSeq {
		return r.readMessages(r.keys.History, v)
	}
	for _, pair := range v.Iter() {
		if n, _ := pair.Len(); n != 2 || pair.Kind() != value.KindSeq {
			return fmt.Errorf("%s: got %s, want a question and its answer", r.keys.History, r.order.short(pair))
		}
		if err := cmp.Or(r.readTurn(r.keys.History, user, pair.Iter()[0]), r.readTurn(r.keys.History, assistant, pair.Iter()[1])); err != nil {
			return err
		}
	}
	return nil
}

// readPrompt reads the keys of the prompt. Several texts are joined with an empty line.
func (r reader) readPrompt(o object) error {
	var texts []string
	found := false
	for _, key := range r.keys.Prompt {
		switch v := o.take(key); {
		case r.isMessages(v):
			defer func() { r.answers = len(r.messages) }()
			return r.readTurn(key, user, v)
		case !v.IsTrue() && (v.Kind() == value.KindSeq || v.Kind() == value.KindMap): // an empty list is like an empty text
			found = true
		case !v.IsUndefined():
			texts, found = append(texts, r.text(v)), true
		}
	}
	if !found {
		return fmt.Errorf("%s: the value is missing", cmp.Or(strings.Join(r.keys.Prompt, ", "), r.keys.Messages))
	}
	texts = slices.DeleteFunc(texts, func(text string) bool { return text == "" })
	return r.readTurn("", user, value.FromString(strings.Join(texts, "\n\n")))
}

// readTurn reads a prompt or a completion: messages, or any other value as the text of one message with a role.
func (r reader) readTurn(key, role string, v value.Value) error {
	if r.isMessages(v) {
		return r.readMessages(key, value.FromSlice(listOf(v)))
	}
	r.messages = append(r.messages, r.message(role, value.FromString(r.text(v))))
	return nil
}

func (r reader) readMessages(key string, v value.Value) error {
	list, _ := r.nested(v).AsSlice()
	if len(list) == 0 {
		return fmt.Errorf(`%s: got %s, want a JSON list of objects with "role" and "content"`, key, r.order.short(v))
	}
	for i, m := range list {
		if err := r.readMessage(m); err != nil {
			return fmt.Errorf("%s[%d]%w", key, i, err)
		}
	}
	return nil
}

// readMessage appends a message. The error continues the path of the message.
func (r reader) readMessage(v value.Value) (err error) {
	o := objectOf(v)
	role := r.roleOf(o)
	if role == "" {
		return fmt.Errorf(": %s has no known role such as user or assistant (name its key with role, and its values with user_roles and assistant_roles)", r.order.short(v))
	}
	content := o.take(r.keys.Content, "content", "value", "text")
	calls := listOf(r.nested(o.take("tool_calls", functionCall)))
	if role == functionCall {
		role, content, calls = assistant, value.Undefined(), listOf(r.nested(content))
	}
	if content.IsUndefined() && len(calls) == 0 {
		return fmt.Errorf(": %s has no content (name its key with content)", r.order.short(v))
	}
	text, more, err := r.readParts(role, content, o)
	calls = slices.Concat(calls, more)
	if err != nil {
		return fmt.Errorf(".content: %w", err)
	}
	if r.keys.unlearned(o, messagePath) && role == assistant {
		r.muted[len(r.messages)] = true
	}
	items := []any{"role", role, "content", text}
	for i := range calls {
		if calls[i], err = r.call(calls[i]); err != nil {
			return fmt.Errorf(".tool_calls[%d]: %w", i, err)
		}
	}
	if len(calls) > 0 {
		items = append(items, "tool_calls", calls)
	}
	hidden := slices.Concat(mediaKeys, r.keys.ignoredAt(messagePath))
	for _, key := range o.keys() { // the template may print other texts, which Encoder.Check finds out
		if o[key].Kind() == value.KindString && first(hidden, key) == "" {
			items = append(items, key, o.take(key))
		}
	}
	second := len(r.messages) == 1 && role == system && r.role(0) == system
	if second && r.System() != text {
		r.remark(true, "that start with two different system prompts")
	}
	if !second || r.System() != text { // which would repeat the record's system prompt
		r.messages = append(r.messages, r.dict(items...))
	}
	if err := r.leave(o, messagePath); err != nil {
		return fmt.Errorf(".%w", err)
	}
	return nil
}

// readParts returns the text and the tool calls of a content, which may be a list of parts. It adds their reasoning to the message.
func (r reader) readParts(role string, content value.Value, message object) (text string, calls []value.Value, err error) {
	parts, isList := content.AsSlice()
	if !isList {
		return r.text(content), nil, nil
	}
	var texts []string
	for _, part := range parts {
		o := objectOf(part)
		switch kind, v := o.take("type").String(), o.take("text", "value", "thinking"); {
		case v.Kind() == value.KindString && slices.Contains([]string{"", "text", "input_text", "output_text"}, kind):
			texts = append(texts, v.String())
		case kind == "reasoning" || kind == "thinking":
			message["reasoning_content"] = value.FromString(message.take("reasoning_content").String() + v.String())
		case kind == "tool_call":
			calls = append(calls, r.nested(v))
		default:
			return "", nil, fmt.Errorf("the part %s is not a text; dlnode does not train on images, audio or files in chats (to train on the other chats, set on_broken: skip)", r.order.short(part))
		}
		if r.keys.unlearned(o, partPath) && role == assistant {
			r.muted[len(r.messages)] = true
			r.remark(true, "in which a mark on a part excludes the whole answer from training")
		}
		if err := r.leave(o, partPath); err != nil {
			return "", nil, err
		}
	}
	return strings.Join(texts, "\n"), calls, nil
}

// call returns a tool call as templates expect it: its function has a name, and arguments that are an object.
func (r reader) call(v value.Value) (value.Value, error) {
	function := objectOf(v)
	if inner := function.take("function"); !inner.IsUndefined() {
		function = objectOf(inner)
	}
	name := function.take("name")
	arguments := r.nested(function.take("arguments", "parameters"))
	if !arguments.IsTrue() {
		arguments = r.dict()
	}
	if name.Kind() != value.KindString || arguments.Kind() != value.KindMap {
		return v, fmt.Errorf("got %s, want a name, and arguments that are a JSON object", r.order.short(v))
	}
	items := []any{"type", "function", "function", r.dict("name", name, "arguments", arguments)}
	if id := v.GetAttr("id"); id.IsTrue() {
		items = append([]any{"id", id}, items...)
	}
	return r.dict(items...), nil
}

// readTools reads the definitions of tools, and wraps those that are bare functions.
func (r reader) readTools(v value.Value) error {
	v, r.tools = r.nested(v), value.None()
	if !v.IsTrue() {
		return nil
	}
	tools := listOf(v)
	for i, t := range tools {
		if t.Kind() != value.KindMap {
			return errors.New(r.keys.Tools + ": got " + r.order.short(v) + ", want a JSON list of objects")
		}
		if t.GetAttr("type").IsUndefined() && t.GetAttr("function").IsUndefined() {
			tools[i] = r.dict("type", "function", "function", t)
		}
	}
	r.tools = value.FromSlice(tools)
	return nil
}

// roleOf takes the role of a message. It returns "" if that is missing or unknown.
func (r reader) roleOf(message object) string {
	switch name := message.take(r.keys.Role, "role", "from").String(); {
	case first(r.keys.UserRoles, name) != "":
		return user
	case first(r.keys.AssistantRoles, name) != "":
		return assistant
	default:
		return roleNames[strings.ToLower(strings.TrimSpace(name))]
	}
}

// isMessages reports whether a value is a message or starts with one.
func (r reader) isMessages(v value.Value) bool {
	list := listOf(v)
	return len(list) > 0 && r.roleOf(objectOf(list[0])) != ""
}

// listOf returns the items of a list, nothing for an empty value, and any other value as the only item.
func listOf(v value.Value) []value.Value {
	if list, ok := v.AsSlice(); ok || !v.IsTrue() {
		return list
	}
	return []value.Value{v}
}

// nested decodes a string of JSON, which is how tables and OpenAI's files hold lists and objects. It returns other values as they are.
func (r reader) nested(v value.Value) value.Value {
	if text, ok := v.AsString(); ok && json.Valid([]byte(text)) {
		if decoded, err := r.order.decode([]byte(text)); err == nil {
			return decoded
		}
	}
	return v
}

// text returns a string as it is, and any other value as JSON.
func (r reader) text(v value.Value) string {
	if v.Kind() == value.KindString || v.IsUndefined() {
		return v.String()
	}
	return r.order.encode(v, jsonScalar)
}

func (r reader) message(role string, content value.Value) value.Value {
	return r.dict("role", role, "content", content)
}

// dict returns a dictionary of keys and values in turn.
func (r reader) dict(items ...any) value.Value { return r.order.dict(value.FromAny(items).Iter()) }
