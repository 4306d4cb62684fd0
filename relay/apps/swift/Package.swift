// swift-tools-version:6.0
import PackageDescription

let package = Package(
  name: "Freshet",
  platforms: [.iOS(.v16), .macOS(.v13), .tvOS(.v16)],
  products: [.library(name: "Freshet", targets: ["Freshet"])],
  targets: [
    .target(name: "Freshet"),
    .executableTarget(name: "Adapter", dependencies: ["Freshet"]),
  ]
)
