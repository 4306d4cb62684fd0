name: freshet
description: Follows the keyed state of a freshet relay's topics.
publish_to: none

environment:
  sdk: ^3.0.0
