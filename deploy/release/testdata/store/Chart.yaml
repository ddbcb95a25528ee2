apiVersion: v2
name: store
description: An application for tests, in which web calls api, and api calls db
version: 1.0.0
