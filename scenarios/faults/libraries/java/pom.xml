<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>detcd</groupId>
  <artifactId>libraries</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>io.etcd</groupId>
      <artifactId>jetcd-core</artifactId>
      <!-- The build script sets this property. -->
      <version>${jetcd.version}</version>
    </dependency>
  </dependencies>
</project>
