"""Lets a program reach `fit`, also through libraries that call or wrap `keras.Model.fit` themselves.

    _cluster                  `fit` and `Cluster`
    _overrides                a model's own `fit` and `evaluate`
    _strategy                 a model of tf.distribute, as an ordinary one
"""
