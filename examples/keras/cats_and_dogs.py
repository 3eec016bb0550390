"""Classifies photos that ImageDataGenerator augments. It needs TensorFlow, Pillow and SciPy.

    python cats_and_dogs.py DIRECTORY

The directory has two folders, such as cats and dogs.
"""

import sys

import dlnode.keras
import keras
from keras import layers
from tensorflow.keras.preprocessing.image import ImageDataGenerator

if len(sys.argv) != 2:
    sys.exit(__doc__)

keras.utils.set_random_seed(1)
plain = ImageDataGenerator(rescale=1 / 255, validation_split=0.2)
augmenting = ImageDataGenerator(
    rescale=1 / 255, validation_split=0.2, rotation_range=15, zoom_range=0.1, horizontal_flip=True
)
training = augmenting.flow_from_directory(sys.argv[1], (48, 48), class_mode="binary", subset="training")
validation = plain.flow_from_directory(sys.argv[1], (48, 48), class_mode="binary", subset="validation")

model = keras.Sequential([keras.Input((48, 48, 3))])
for filters in 16, 32, 64:
    model.add(layers.Conv2D(filters, 3, activation="relu"))
    model.add(layers.MaxPooling2D())
model.add(layers.Flatten())
model.add(layers.Dense(64, activation="relu"))
model.add(layers.Dense(1, activation="sigmoid"))
model.compile("adam", "binary_crossentropy", metrics=["accuracy"])

dlnode.keras.fit(model, training, epochs=10, validation_data=validation)
print(f"validation accuracy {model.evaluate(validation, verbose=0)[1]:.4f}")
