# The Debian package. The script "pack" sets the variables.
name: freshet
arch: ${ARCH}
version: ${VERSION}
section: net
maintainer: freshet maintainers
description: Edge fan-out relay for Server-Sent Events
depends: [passwd]
contents:
  - {src: "${BINARY}", dst: /usr/bin/freshet, expand: true, file_info: {mode: 0755}}
  - {src: "${UNIT}", dst: /usr/lib/systemd/system/freshet.service, expand: true}
  # Do not change freshet.yaml: at an upgrade, dpkg would replace an unedited copy, and prompt for an edited one.
  - {src: deploy/dist/freshet.yaml, dst: /etc/freshet/freshet.yaml, type: config|noreplace}
  - {src: "${MANUAL}", dst: /usr/share/doc/freshet, type: tree, expand: true}
scripts:
  postinstall: deploy/dist/postinstall
  preremove: deploy/dist/preremove
