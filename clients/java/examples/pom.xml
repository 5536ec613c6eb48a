<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>shanraq</groupId>
  <artifactId>shanraq-examples</artifactId>
  <version>0.6.0</version>

  <dependencies>
    <dependency>
      <groupId>shanraq</groupId>
      <artifactId>shanraq-client</artifactId>
      <version>0.6.0</version>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
      </plugin>
    </plugins>
  </build>
</project>
