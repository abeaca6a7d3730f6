apiVersion: v2
name: gyre
description: A self-hosted, multi-region key-value store for edge applications.
type: application
version: 0.9.0
appVersion: 0.9.0
