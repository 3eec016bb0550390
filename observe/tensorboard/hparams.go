package tensorboard

import (
	"maps"
	"slices"

	"github.com/dlnode/dlnode/observe/tensorboard/internal/eventpb"
)

// The values of the hparams plugin record the hyperparameters and the outcome of a run.

const (
	startTag = "_hparams_/session_start_info"
	endTag   = "_hparams_/session_end_info"

	statusSuccess = 1
)

// sessionStartInfo lists the settings of a run: numbers, booleans and strings. Sessions of one group are a row of
// TensorBoard's table.
func sessionStartInfo(group string, at int64, settings map[string]any) *eventpb.Value {
	info := &eventpb.SessionStart{GroupName: []byte(group), StartTimeSecs: seconds(at)}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		entry := &eventpb.SessionStart_Entry{Key: []byte(name), Value: setting(settings[name])}
		info.Hparams = append(info.Hparams, entry)
	}
	return pluginValue(startTag, &eventpb.HParams{SessionStartInfo: info})
}

func sessionEndInfo(at int64) *eventpb.Value {
	info := &eventpb.SessionEnd{Status: statusSuccess, EndTimeSecs: seconds(at)}
	return pluginValue(endTag, &eventpb.HParams{SessionEndInfo: info})
}

func setting(v any) *eventpb.Setting {
	switch v := v.(type) {
	case float64:
		return &eventpb.Setting{NumberValue: &v}
	case bool:
		return &eventpb.Setting{BoolValue: &v}
	case string:
		return &eventpb.Setting{StringValue: []byte(v)}
	}
	panic("tensorboard: a setting is neither number nor boolean nor string")
}

// pluginValue returns a value whose content is in its metadata. It needs an empty tensor, or TensorBoard skips it.
func pluginValue(tag string, content *eventpb.HParams) *eventpb.Value {
	const float = 1
	empty := &eventpb.Tensor{Dtype: float, TensorShape: &eventpb.Tensor_Shape{Dim: &eventpb.Tensor_Dim{}}}
	plugin := &eventpb.Metadata_PluginData{PluginName: []byte("hparams"), Content: encode(content)}
	return &eventpb.Value{Tag: []byte(tag), Tensor: empty, Metadata: &eventpb.Metadata{PluginData: plugin}}
}
