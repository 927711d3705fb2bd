<?xml version='1.0' encoding='UTF-8' standalone='yes'?>
<!-- before -->
<methodCall>
  <methodName> a.b_c:d/9 </methodName>
  <params>
    <param>
      <value>
        <struct>
          <member>
            <name>a</name>
            <value> <int a='1' b="x>y"> 5 </int> </value>
          </member >
        </struct>
      </value>
    </param>
  </params>
</methodCall >
<?after?>
