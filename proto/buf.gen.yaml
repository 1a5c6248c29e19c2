# Used by generate.ts. The plugin is loaded from node_modules.
version: v2
plugins:
  - local: protoc-gen-ts_proto
    out: .
    opt:
      - forceLong=bigint
      - oneof=unions-value
      - enumsAsLiterals=true
      - unrecognizedEnum=false
      - useReadonlyTypes=true
      - importSuffix=.ts
      - esModuleInterop=true
      - env=both
      - useDate=false
      - useExactTypes=false
      - outputJsonMethods=false
      - outputPartialMethods=false
      - outputServices=generic-definitions
      - exportCommonSymbols=false
      - annotateFilesWithVersion=false
