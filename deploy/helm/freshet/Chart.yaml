apiVersion: v2
name: freshet
description: A cluster of fan-out relays for Server-Sent Events
type: application
version: 0.13.0
appVersion: 0.13.0
kubeVersion: ">=1.25.0-0"
