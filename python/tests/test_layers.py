"""Each translated layer and operation trains as in Keras. A model has many branches, since compiling is slow."""

import keras
import numpy as np
import pytest
from common import assert_same_training, fit, flat, floats, stack, tokens
from keras import layers, metrics, ops


def vectors(h):
    other, shared = layers.Dense(4)(h), layers.Dense(3, "tanh", kernel_regularizer="l2")
    names = "exponential hard_sigmoid hard_swish leaky_relu mish relu6 selu sigmoid softmax softplus".split()
    merges = layers.Add, layers.Average, layers.Maximum, layers.Minimum, layers.Multiply, layers.Subtract
    return [
        *(layers.Activation(name)(h) for name in names),
        *(merge()([h, other]) for merge in merges),
        *(function(h) for function in (ops.relu, ops.gelu, ops.tanh, ops.abs, ops.square, keras.activations.relu)),
        *(layers.ELU(0.5)(h), layers.LeakyReLU(0.1)(h), layers.ReLU(0.5)(h), layers.ReLU(negative_slope=0.2)(h)),
        *(layers.Dot(1)([h, other]), layers.Dot(-1, normalize=True)([h, other]), layers.UnitNormalization()(h)),
        *(-h * np.arange(4, dtype="float32") - 1, h * other, h**2, h[:, ::-1], h[:, 1, None], ops.stack([h, other], 1)),
        *(shared(h), shared(other), layers.RepeatVector(2)(h), layers.RMSNormalization()(h)),
        layers.Dense(2, activation=layers.LeakyReLU(0.3))(h),
        layers.Lambda(lambda x: x / 3 + 1)(h),
        layers.Normalization(mean=[1, 2, 3, 4], variance=[4, 3, 2, 1], invert=True)(h),
    ]


def sequences(h):
    other = layers.Dense(4)(layers.Cropping1D((1, 2))(h))
    return [
        layers.Conv1D(2, 3, padding="causal", dilation_rate=2)(h),
        *(layers.Conv1DTranspose(2, 3, 2)(h), layers.DepthwiseConv1D(2)(h), layers.SeparableConv1D(2, 2)(h)),
        *(layers.MaxPooling1D()(h), layers.AveragePooling1D(3, 2, "same")(h), layers.UpSampling1D()(h)),
        *(layers.GlobalMaxPooling1D(keepdims=True)(h), layers.ZeroPadding1D((1, 0))(h), layers.Permute((2, 1))(h)),
        *(layers.Concatenate(1)([h, other]), layers.Softmax(1)(h), layers.Dot(2)([h, other])),
        *(h[:, -1], ops.sum(h, 1), ops.max(h, -1, keepdims=True), ops.transpose(h, (0, 2, 1)), h + floats(6, 4)),
        layers.MultiHeadAttention(2, 3)(h, h, use_causal_mask=True),
        layers.MultiHeadAttention(1, 2)(query=h, key=other * 2, value=other),
        *(layers.GroupQueryAttention(2, 4, 2)(h, other), layers.Attention()([h, other])),
        *(layers.Bidirectional(layers.SimpleRNN(2), "ave")(h), layers.TimeDistributed(layers.Dense(2))(h)),
        layers.BatchNormalization(axis=1)(h),
    ]


def images(h):
    return [
        *(layers.Conv2D(2, (2, 3), groups=2)(h), layers.DepthwiseConv2D(3, 2, "same", 2)(h)),
        *(layers.Cropping2D(((1, 0), (0, 2)))(h), layers.ZeroPadding2D((1, 0))(h), layers.GlobalMaxPooling2D()(h)),
        *(layers.UpSampling2D(interpolation="bilinear")(h), layers.PReLU(shared_axes=[1, 2])(h), ops.mean(h, (1, 3))),
        layers.Multiply()([h, layers.GlobalAveragePooling2D()(h)]),
        keras.applications.resnet50.preprocess_input(h[..., :3] * 100) / 100,
    ]


@pytest.mark.parametrize(("branches", "shape"), [(vectors, (3,)), (sequences, (6, 3)), (images, (4, 5, 3))])
def test_branches(branches, shape):
    def program():
        x = keras.Input(shape)
        joined = layers.concatenate([layers.Flatten()(branch) for branch in branches(layers.Dense(4, "tanh")(x))])
        model = keras.Model(x, layers.Dense(2)(joined))
        model.compile(keras.optimizers.SGD(0.003), "mse")
        return model, {"x": floats(8, *shape), "y": floats(8, 2)}

    assert_same_training(program)


class Transformer(keras.Model):
    def __init__(self):
        super().__init__()
        self.words, self.positions = layers.Embedding(9, 4, mask_zero=True), layers.Embedding(8, 4)
        self.attention, self.dropout = layers.MultiHeadAttention(2, 2), layers.Dropout(0.5)
        self.pooling, self.head = layers.GlobalAveragePooling1D(), layers.Dense(1)
        self.norm = layers.BatchNormalization(moving_mean_initializer="random_normal")  # `call` gets no `training`

    def call(self, x):
        h = self.words(x) + self.positions(ops.arange(ops.shape(x)[-1]))  # the operator drops the mask
        return self.head(self.pooling(self.norm(h) + self.dropout(self.attention(h, h), training=False)))


def test_a_subclass_with_positions():
    def program():
        model, x = Transformer(), tokens(8, 6)
        model(x)
        model.compile("sgd", "mse")
        return model, {"x": x, "y": floats(8)}

    assert_same_training(program)


def test_leading_layers_run_once_and_embeddings_are_shared():
    def program():
        pair, photo = keras.Input((2,), dtype="int32", name="pair"), keras.Input((5, 7, 1), name="photo")
        table, small = layers.Embedding(9, 3), layers.Resizing(2, 3)(layers.Rescaling(2)(photo))
        h = layers.concatenate([table(pair[:, 0]), table(pair[:, 1]), layers.Flatten()(small)])
        model = keras.Model([pair, photo], [layers.Dense(1, name="z")(h), layers.Dense(2, name="a")(h)])
        model.compile("sgd", {"a": "mse", "z": "mae"}, metrics={"z": ["mse"]})
        x = {"photo": floats(8, 5, 7), "pair": tokens(8, 2)}
        return model, {"x": x, "y": {"a": floats(8, 2), "z": floats(8)}}

    assert_same_training(program)


def test_a_partly_frozen_base_that_is_called_with_training_false():
    def program():
        parts = layers.Dense(4), layers.BatchNormalization(), layers.Dense(4, "tanh"), layers.BatchNormalization()
        base, x = keras.Sequential([keras.Input((3,)), *parts]), keras.Input((3,))
        base.trainable = False
        for layer in parts[2:]:
            layer.trainable = True
        model = keras.Model(x, layers.Dense(1)(base(x, training=False)))
        model.compile("adam", "mse")
        return model, {"x": 2 + floats(80, 3), "y": floats(80), "batch_size": 64}

    assert_same_training(program, second=keras.Model.fit)


def test_metrics_and_class_weights():
    def program():
        scores = [metrics.AUC(), metrics.AUC(curve="PR"), metrics.Precision(0.3), metrics.TopKCategoricalAccuracy(2)]
        scores += [metrics.F1Score("macro"), metrics.R2Score(), metrics.categorical_accuracy, "mse", "mse"]
        model = stack((3,), layers.Dense(4, "softmax"), loss="categorical_crossentropy", metrics=scores)
        y = np.eye(4)[np.arange(40) % 4]
        return model, {"x": floats(40, 3), "y": y, "class_weight": {1: 3.0, 2: 0.5}, "validation_split": 0.5}

    assert_same_training(program)


def test_noise_shape_drops_whole_timesteps():
    model = stack((40, 3), layers.Dropout(0.5, (None, 40, 1)), layers.Flatten(), layers.Dense(1), optimizer="sgd")
    before = flat(model.weights[:1])
    fit(model, floats(1, 40, 3), floats(1))
    assert set((flat(model.weights[:1]) != before).reshape(40, 3).sum(axis=1)) == {0, 3}


def test_a_late_regularizer_and_a_broadcast_target():
    def program():
        model = stack((3,), layers.Dense(2))
        model.layers[0].kernel_regularizer = keras.regularizers.L2(0.1)
        return model, {"x": floats(3, 3), "y": floats(3, 1), "batch_size": 1}

    assert_same_training(program)
